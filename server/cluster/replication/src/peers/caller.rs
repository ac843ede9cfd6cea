//! The metadata with which a member identifies itself in each call.

use std::sync::{Arc, RwLock, RwLockReadGuard};

use quorate_founding::OriginState;
use quorate_ids::{ClusterId, MemberId};
use quorate_net::MISDIRECTED_KEY;
use tonic::{
    Request, Status,
    metadata::{Ascii, MetadataMap, MetadataValue},
    service::Interceptor,
};

/// Metadata key with the caller's cluster ID, in hexadecimal.
const CLUSTER_ID_KEY: &str = "x-quorate-cluster-id";

/// Follows the cluster ID. Builds without origins cannot tell lineages apart. They compare the whole text, and so
/// refuse every call.
const HAS_ORIGIN: &str = "+";

/// Metadata key with the caller's member ID, in hexadecimal.
const MEMBER_ID_KEY: &str = "x-quorate-member-id";

/// Metadata key with the ID of the member that the call is meant for, in hexadecimal.
const CALLEE_ID_KEY: &str = "x-quorate-to";

/// Metadata key with the caller's [`OriginState`].
const ORIGIN_KEY: &str = "x-quorate-origin";

/// Adds the identity of this member to each call. Clones share it.
#[derive(Clone)]
pub struct Caller {
    cluster_id: Option<ClusterId>,
    member_id: Option<MemberId>,
    current: Arc<RwLock<Current>>,
    callee_id: Option<MetadataValue<Ascii>>,
}

struct Current {
    origin_state: OriginState,
    metadata: [(&'static str, MetadataValue<Ascii>); 3],
}

/// What the caller of a request says about itself. A part is `None` if it is missing or malformed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The ID of its cluster.
    pub cluster_id: Option<ClusterId>,
    /// Its member ID.
    pub member_id: Option<MemberId>,
    /// Whether it has no ID yet, and asks to be added.
    pub is_applicant: bool,
    /// The origin of its lineage. Builds before release 0.1.0 send none.
    pub origin_state: Option<OriginState>,
    /// The member that it means to call. An applicant names none.
    pub callee_id: Option<MemberId>,
}

impl Claim {
    /// Reads the metadata of a call.
    pub fn of(metadata: &MetadataMap) -> Self {
        let text = |key| metadata.get(key)?.to_str().ok();
        let id = |digits: &str| u64::from_str_radix(digits, 16).ok();
        let member_id = text(MEMBER_ID_KEY).and_then(id);
        Self {
            cluster_id: text(CLUSTER_ID_KEY)
                .and_then(|it| id(it.trim_end_matches(HAS_ORIGIN)))
                .and_then(ClusterId::unless_zero),
            member_id: member_id.and_then(MemberId::unless_zero),
            is_applicant: member_id == Some(0),
            origin_state: text(ORIGIN_KEY).and_then(|it| it.parse().ok()),
            callee_id: text(CALLEE_ID_KEY).and_then(id).map(MemberId),
        }
    }

    /// Whether the call is meant for another member than this one.
    pub fn means_another_than(self, own_id: MemberId) -> bool {
        self.callee_id.is_some_and(|id| id != own_id)
    }

    /// Returns the refusal of the member with this ID. If the call is meant for another one, it makes the
    /// caller dial again; otherwise that would keep its connection to the wrong member.
    pub fn refuse(self, own_id: MemberId, mut refusal: Status) -> Status {
        if self.means_another_than(own_id) {
            let mark = MetadataValue::from_static("1");
            refusal.metadata_mut().insert(MISDIRECTED_KEY, mark);
        }
        refusal
    }
}

impl Current {
    fn new(
        cluster_id: Option<ClusterId>,
        member_id: Option<MemberId>,
        origin_state: OriginState,
    ) -> Self {
        let (cluster_id, member_id) =
            (ClusterId::or_zero(cluster_id), MemberId::or_zero(member_id));
        let texts = [
            (CLUSTER_ID_KEY, format!("{cluster_id:x}{HAS_ORIGIN}")),
            (MEMBER_ID_KEY, format!("{member_id:x}")),
            (ORIGIN_KEY, origin_state.to_string()),
        ];
        let metadata = texts.map(|(key, text)| (key, text.parse().expect("the text is ASCII")));
        Self {
            origin_state,
            metadata,
        }
    }
}

impl Caller {
    pub(super) fn new(
        cluster_id: Option<ClusterId>,
        member_id: Option<MemberId>,
        origin_state: OriginState,
    ) -> Self {
        let current = Current::new(cluster_id, member_id, origin_state);
        Self {
            cluster_id,
            member_id,
            current: Arc::new(RwLock::new(current)),
            callee_id: None,
        }
    }

    /// Also names the member that the calls are meant for.
    pub(super) fn calling(self, id: MemberId) -> Self {
        let callee_id = format!("{id:x}").parse().ok();
        Self { callee_id, ..self }
    }

    pub(super) fn origin_state(&self) -> OriginState {
        self.current().origin_state
    }

    pub(super) fn set_origin_state(&self, origin_state: OriginState) {
        let current = Current::new(self.cluster_id, self.member_id, origin_state);
        *self.current.write().expect("no holder of this lock panics") = current;
    }

    fn current(&self) -> RwLockReadGuard<'_, Current> {
        self.current.read().expect("no holder of this lock panics")
    }
}

impl Interceptor for Caller {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        for (key, value) in &self.current().metadata {
            request.metadata_mut().insert(*key, value.clone());
        }
        if let Some(id) = &self.callee_id {
            request.metadata_mut().insert(CALLEE_ID_KEY, id.clone());
        }
        Ok(request)
    }
}
