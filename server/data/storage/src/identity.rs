//! Identity of a data directory: written before any other file, checked at every start.

use std::{collections::BTreeMap, fmt};

use bytes::Bytes;
use quorate_founding::{
    InitialData, OriginState,
    agreement::Acceptor,
    start::{Bar, Force, Record, Refusal},
};
use quorate_ids::{ClusterId, DirectoryId, MemberId};
use quorate_runtime::disk::Disk;

use super::{
    error::{Context, StorageError, check_format},
    file,
};

/// A text file that operators can read.
pub const IDENTITY_FILE: &str = "identity";

const TITLE: &str = "quorate data directory";

/// The newest format. Each earlier one allows fewer kinds of lines.
const FORMAT: u32 = 5;

/// The format that is written unless there is a line [`LEFT_BEHIND`], so that a rolling upgrade can be rolled back.
const USUAL_FORMAT: u32 = 4;

/// Values of the `standing` line.
const IS_MEMBER: &str = "member";
const IS_WAITING: &str = "waiting";

/// Line for a member that was removed from its cluster.
const RETIRED: &str = "retired";

/// Line for a member that another one has removed with `--force-new-cluster`.
const LEFT_BEHIND: &str = "left-behind";

/// Line for a member that was started with `--force-new-cluster`.
const FORCED: &str = "forced";

/// Line for a member that has left its lineage with this flag, but may not have removed the others yet.
const FORCING: &str = "forcing";

/// Line for a founder that has given way to the cluster that it was a member of.
const DISPLACED: &str = "displaced";

/// Lines for the steps of a [`Repair`].
const DAMAGED: &str = "damaged";
const REPAIRING: &str = "repairing";

/// Maximum number of `peer` lines, and maximum length of their URLs in bytes.
const PEERS_MAX: usize = 32;
const PEER_URL_BYTES_MAX: usize = 512;

/// Maximum size of an identity file in bytes. Only the member's name has no limit of its own.
const IDENTITY_BYTES_MAX: usize = 64 * 1024;

/// The member that a directory belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    /// ID of the member.
    pub member_id: MemberId,
    /// ID of the cluster.
    pub cluster_id: ClusterId,
    /// Name of the member when the directory was created. Informative only; the name may change.
    pub name: String,
}

/// The identity of a data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The member that the directory belongs to.
    pub owner: Owner,
    /// Random number of this directory, never 0. It differs from that of an earlier directory of
    /// the same member, which may have held votes that this one lacks.
    pub directory_id: DirectoryId,
    /// Whether the member has joined its cluster. Until then, it has not voted or stored any
    /// entries.
    pub is_member: bool,
    /// Instance numbers of the directories of members that founded the cluster together with this
    /// one. The replicated state may not contain them yet.
    pub founders: BTreeMap<MemberId, DirectoryId>,
    /// What decides whether the member may start with this directory.
    pub record: Record,
    /// The `origin` line; see [`Self::origin_state`].
    pub(super) origin: Option<OriginState>,
    /// What the member has promised to other founders, until it has an origin.
    pub acceptor: Acceptor,
    /// The peer URLs of each other member, so that a repair can reach them. Empty until the member
    /// keeps a second copy of its Raft vote.
    pub peers: BTreeMap<MemberId, Vec<String>>,
    /// The state of a repair that is not complete.
    pub repair: Option<Repair>,
}

/// How far the repair of a log has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repair {
    /// The log looks intact, but has lost its end.
    Needed,
    /// The newest checkpoint is from another member, and the log is not replaced yet.
    Fetched,
}

impl Identity {
    /// Sets the peers, except those that do not fit in the file.
    pub(super) fn with_peers(self, mut peers: BTreeMap<MemberId, Vec<String>>) -> Self {
        let fits =
            |url: &String| url.len() <= PEER_URL_BYTES_MAX && !url.contains(char::is_control);
        let urls_max = (PEERS_MAX / peers.len().max(1)).max(1);
        for urls in peers.values_mut() {
            urls.retain(fits);
            urls.truncate(urls_max);
        }
        let peers = peers.into_iter().filter(|(_, urls)| !urls.is_empty());
        let peers = peers.take(PEERS_MAX).collect();
        Self { peers, ..self }
    }

    /// What the directory says about the origin of its lineage.
    pub fn origin_state(&self) -> OriginState {
        self.origin.unwrap_or(match self.is_member {
            true => OriginState::Missing,
            false => OriginState::Undecided(InitialData::Empty),
        })
    }

    /// Reads the identity; returns `None` for an empty directory. Fails if the directory contains
    /// data without an identity.
    pub(super) async fn load(disk: &dyn Disk) -> Result<Option<Self>, StorageError> {
        if let Some(content) = file::read(disk, IDENTITY_FILE, IDENTITY_BYTES_MAX).await? {
            return Self::decode(&disk.path(IDENTITY_FILE), &content).map(Some);
        }
        let directory = disk.path("");
        for name in disk.list().await.context("list", &directory)? {
            if super::is_data(&name) {
                let (file, data) = (disk.path(IDENTITY_FILE), disk.path(&name));
                return Err(StorageError::IdentityMissing { file, data });
            }
        }
        Ok(None)
    }

    /// Reads the identity if its member has joined its cluster. Fails if the directory was refused.
    pub(super) async fn open_joined(disk: &dyn Disk) -> Result<Option<Self>, StorageError> {
        let found = Self::load(disk).await?.filter(|found| found.is_member);
        found.map(|found| found.check_not_refused(disk)).transpose()
    }

    /// Claims the directory for `owner` with this directory ID. An existing identity is kept if
    /// it is that of `owner` or of a member that has joined its cluster; otherwise it is replaced.
    /// Fails if the directory was refused. Durable on return.
    pub(super) async fn claim(
        disk: &dyn Disk,
        owner: &Owner,
        directory_id: DirectoryId,
    ) -> Result<Self, StorageError> {
        let found = Self::load(disk).await?;
        if let Some(found) = found.filter(|found| found.is_member || found.is_of(owner)) {
            return found.check_not_refused(disk);
        }
        let claimed = Self::new(owner.clone(), directory_id.max(DirectoryId(1)));
        claimed.write(disk).await?;
        Ok(claimed)
    }

    fn new(owner: Owner, directory_id: DirectoryId) -> Self {
        Self {
            owner,
            directory_id,
            is_member: false,
            founders: BTreeMap::new(),
            record: Record::default(),
            origin: None,
            acceptor: Acceptor::default(),
            peers: BTreeMap::new(),
            repair: None,
        }
    }

    /// Fails if not even `--force-new-cluster` would let the directory start. It is then not opened at all.
    fn check_not_refused(self, disk: &dyn Disk) -> Result<Self, StorageError> {
        let directory = disk.path("");
        match self.record.may_start(true) {
            Err(Refusal::Barred(Bar::Removed)) => Err(StorageError::Retired { directory }),
            Err(Refusal::Barred(Bar::Refused(reason))) => {
                Err(StorageError::Refused { directory, reason })
            }
            _ => Ok(self),
        }
    }

    /// Durable on return.
    pub(super) async fn write(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        file::replace(disk, IDENTITY_FILE, self.encode()).await
    }

    fn is_of(&self, owner: &Owner) -> bool {
        let ids = |owner: &Owner| (owner.cluster_id, owner.member_id);
        ids(&self.owner) == ids(owner)
    }

    fn encode(&self) -> Bytes {
        let text = self.to_string();
        format!("{text}crc {:08x}\n", crc32c::crc32c(text.as_bytes())).into()
    }

    fn decode(path: &str, content: &[u8]) -> Result<Self, StorageError> {
        let corrupt = |cause| StorageError::corrupt(path, 0, cause);
        let text = str::from_utf8(content).map_err(|_| corrupt("the file is not valid UTF-8"))?;
        let checked = text
            .rfind("crc ")
            .ok_or_else(|| corrupt("the checksum is missing"))?;
        let crc = crc32c::crc32c(&content[..checked]);
        if text[checked..] != format!("crc {crc:08x}\n") {
            return Err(corrupt("checksum mismatch"));
        }
        let mut lines = Lines(text[..checked].lines());
        if lines.0.next() != Some(TITLE) {
            return Err(corrupt("not an identity file"));
        }
        let missing = || corrupt("a line is missing");
        let format = lines.field("format").and_then(|value| value.parse().ok());
        let format = format.ok_or_else(missing)?;
        if !(1..FORMAT).contains(&format) {
            check_format(path, format, FORMAT)?;
        }
        lines.identity().ok_or_else(missing)
    }
}

/// The remaining lines of an identity file.
struct Lines<'a>(std::str::Lines<'a>);

impl<'a> Lines<'a> {
    /// Returns the value of the next line, which has to begin with `name`.
    fn field(&mut self, name: &str) -> Option<&'a str> {
        self.0.next()?.strip_prefix(name)?.strip_prefix(' ')
    }

    fn number(&mut self, name: &str) -> Option<u64> {
        u64::from_str_radix(self.field(name)?, 16).ok()
    }

    fn identity(mut self) -> Option<Identity> {
        let (member_id, cluster_id) = (self.number("member")?, self.number("cluster")?);
        let name = self.field("name")?.to_owned();
        let directory_id = self.number("instance")?;
        let is_member = match self.field("standing")? {
            IS_MEMBER => true,
            IS_WAITING => false,
            _ => return None,
        };
        let mut identity = Identity {
            is_member,
            ..Identity::new(
                Owner {
                    member_id: MemberId(member_id),
                    cluster_id: ClusterId(cluster_id),
                    name,
                },
                DirectoryId(directory_id),
            )
        };
        let Record { bars, force } = &mut identity.record;
        for line in self.0 {
            match line.split_once(' ').unwrap_or((line, "")) {
                (RETIRED, "") => _ = bars.insert(Bar::Removed),
                (LEFT_BEHIND, "") => _ = bars.insert(Bar::LeftBehind),
                (FORCED, "") => *force = Force::Used,
                (FORCING, "") => *force = Force::Interrupted,
                (DISPLACED, "") => _ = bars.insert(Bar::Displaced),
                (DAMAGED, "") => identity.repair = Some(Repair::Needed),
                (REPAIRING, "") => identity.repair = Some(Repair::Fetched),
                ("peer", peer) => {
                    let (id, url) = peer.split_once(' ')?;
                    let id = u64::from_str_radix(id, 16).ok()?;
                    identity
                        .peers
                        .entry(MemberId(id))
                        .or_default()
                        .insert(0, url.to_owned());
                }
                ("diverged", cause) => _ = bars.insert(Bar::Diverged(cause.to_owned())),
                ("refused", reason) => _ = bars.insert(Bar::Refused(reason.to_owned())),
                ("origin", origin) => identity.origin = Some(origin.parse().ok()?),
                ("pledge", acceptor) => identity.acceptor = acceptor.parse().ok()?,
                ("founder", founder) => {
                    let (id, directory_id) = founder.split_once(' ')?;
                    let number = |digits| u64::from_str_radix(digits, 16).ok();
                    identity
                        .founders
                        .insert(MemberId(number(id)?), DirectoryId(number(directory_id)?));
                }
                _ => return None,
            }
        }
        Some(identity)
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "{TITLE}")?;
        match self.record.bars.contains(&Bar::LeftBehind) {
            true => writeln!(out, "format {FORMAT}")?,
            false => writeln!(out, "format {USUAL_FORMAT}")?,
        }
        writeln!(out, "member {:016x}", self.owner.member_id)?;
        writeln!(out, "cluster {:016x}", self.owner.cluster_id)?;
        // Escaping keeps the name on one line.
        writeln!(out, "name {}", self.owner.name.escape_default())?;
        writeln!(out, "instance {:016x}", self.directory_id)?;
        let standing = if self.is_member {
            IS_MEMBER
        } else {
            IS_WAITING
        };
        writeln!(out, "standing {standing}")?;
        if let Some(origin) = self.origin {
            writeln!(out, "origin {origin}")?;
        }
        if self.acceptor != Acceptor::default() {
            writeln!(out, "pledge {}", self.acceptor)?;
        }
        for (id, directory_id) in &self.founders {
            writeln!(out, "founder {id:016x} {directory_id:016x}")?;
        }
        for (id, urls) in &self.peers {
            urls.iter()
                .rev()
                .try_for_each(|url| writeln!(out, "peer {id:016x} {url}"))?;
        }
        match self.repair {
            Some(Repair::Needed) => writeln!(out, "{DAMAGED}")?,
            Some(Repair::Fetched) => writeln!(out, "{REPAIRING}")?,
            None => {}
        }
        match self.record.force {
            Force::Unused => {}
            Force::Interrupted => writeln!(out, "{FORCING}")?,
            Force::Used => writeln!(out, "{FORCED}")?,
        }
        self.record.bars.iter().try_for_each(|bar| match bar {
            Bar::Removed => writeln!(out, "{RETIRED}"),
            Bar::LeftBehind => writeln!(out, "{LEFT_BEHIND}"),
            Bar::Refused(reason) => writeln!(out, "refused {}", reason.replace('\n', " ")),
            Bar::Diverged(cause) => writeln!(out, "diverged {}", cause.replace('\n', " ")),
            Bar::Displaced => writeln!(out, "{DISPLACED}"),
        })
    }
}

#[cfg(test)]
#[cfg(not(madsim))]
mod tests;
