//! Examines a cluster through the client ports of its members.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use futures_util::future::join_all;
use quorate_client::{Client, Credentials};
use quorate_doctor::{Answer, NoReport, State};
use quorate_proto::{
    etcdserverpb::{HashKvRequest, MemberListRequest, StatusRequest, StatusResponse},
    insight::{
        Details, Finding, Hash, HealthPage, Member, OverviewRequest, OverviewResponse,
        ReportRequest, ReportResponse, finding::Severity,
    },
};
use tonic::{Code, Status};

use super::{connection::Connection, health_page};

/// A hash may take at least this long.
const HASH_TIMEOUT: Duration = Duration::from_secs(60);

/// The alarms that the errors in a status can name.
const ALARMS: [&str; 2] = ["NOSPACE", "CORRUPT"];

/// The doctor recognizes a split cluster by this suffix of the error message.
pub(super) const SPLIT: &str = "follow different leaders, and list different members";

/// The error of a member that accepts no gRPC calls for this reason.
pub(super) const DISK_FULL: &str =
    "its disk is full, so it sends gRPC clients to the other members";

/// How long a member that answers no call has for its health page.
const PAGE_TIMEOUT: Duration = Duration::from_secs(1);

/// Examines the members of the cluster. `credentials` replace those of the connection.
///
/// # Errors
/// No endpoint answers, or they belong to different clusters.
pub(super) async fn examine(
    connection: &Connection,
    credentials: Option<Credentials>,
    compares_hashes: bool,
) -> Result<OverviewResponse, Status> {
    let examination = Examination {
        connection,
        credentials,
    };
    let (given, silent) = examination.identify().await?;
    let mut refusal = Status::unavailable("no member has answered");
    for url in given.values() {
        // A learner refuses this call.
        let listed = match examination
            .client(url)?
            .call(MemberListRequest::default())
            .await
        {
            Ok(listed) => listed.members.into_iter(),
            Err(status) => {
                refusal = at(url, &status);
                continue;
            }
        };
        let members: Vec<Member> = listed
            .map(|it| Member {
                id: it.id,
                name: it.name,
                client_urls: it.client_ur_ls,
                is_learner: it.is_learner,
                ..Member::default()
            })
            .collect();
        // A given URL is known to work from here, also through a tunnel.
        let urls = |member: &Member| {
            given
                .get(&member.id)
                .map_or(member.client_urls.clone(), |it| vec![it.clone()])
        };
        let urls: BTreeMap<u64, Vec<String>> = members.iter().map(|it| (it.id, urls(it))).collect();
        let strays = stray_endpoints(&silent, &members);
        let (examination, urls) = (&examination, &urls);
        let ask = |id, hash_revision| async move {
            match examination.ask(id, &urls[&id], hash_revision).await {
                Err(absent) => examination.ask_through(url, id, absent).await,
                answer => answer,
            }
        };
        let mut overview = quorate_doctor::examine(members, compares_hashes, ask).await;
        overview.findings.extend(strays);
        overview.findings.sort_by_key(|it| Reverse(it.severity));
        overview.verdict = quorate_doctor::verdict(&overview.members, &overview.findings);
        return Ok(overview);
    }
    Err(refusal)
}

/// The given endpoints that do not answer, with their errors.
type Silent = BTreeMap<String, String>;

/// Returns a finding for the silent endpoints that no member advertises. The others are examined as members.
fn stray_endpoints(silent: &Silent, members: &[Member]) -> Option<Finding> {
    let strays = silent
        .iter()
        .filter(|(url, _)| !members.iter().any(|it| it.client_urls.contains(url)));
    Some(Finding {
        check: "unreachable-endpoint".to_owned(),
        severity: Severity::Warning.into(),
        summary: "A given endpoint does not answer".to_owned(),
        evidence: strays.map(|(_, error)| error.clone()).reduce(|all, next| format!("{all}; {next}"))?,
        cause: "No member advertises this URL. It is misspelled, is left from a removed member, or is another name of a member \
                that is down."
            .to_owned(),
        next_step: "Correct or remove it in --endpoints, and in the clients that use the same list.".to_owned(),
        caused_by: String::new(),
    })
}

struct Examination<'a> {
    connection: &'a Connection,
    credentials: Option<Credentials>,
}

impl Examination<'_> {
    fn client(&self, url: &str) -> Result<Client, Status> {
        let client = self
            .connection
            .member(url)
            .map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(client.with(|options| {
            options.retries = false;
            if let Some(credentials) = &self.credentials {
                options.credentials = credentials.clone();
            }
        }))
    }

    /// Returns the given URLs that answer, by the ID of their member, and those that do not.
    async fn identify(&self) -> Result<(BTreeMap<u64, String>, Silent), Status> {
        let urls = self.connection.endpoints.iter().map(ToString::to_string);
        let answers = join_all(urls.map(|url| async move {
            let status = self.unless_full(&url, self.status(&url)).await;
            (url, status)
        }));
        let (mut members, mut clusters, mut failures) =
            (BTreeMap::new(), BTreeMap::new(), Silent::new());
        let mut leaders = BTreeMap::new();
        for (url, answer) in answers.await {
            match answer {
                Ok(status) => {
                    let header = status.header.unwrap_or_default();
                    leaders.extend((status.leader != 0).then(|| (status.leader, url.clone())));
                    clusters.insert(header.cluster_id, url.clone());
                    members.insert(header.member_id, url);
                }
                // The texts of refusals must stay as they are, so that the console recognizes them.
                Err(status) if !is_silence(&status) => return Err(status),
                Err(status) => {
                    drop(failures.insert(url.clone(), at(&url, &status).message().to_owned()))
                }
            }
        }
        if clusters.len() > 1 {
            let urls = clusters.into_values().collect::<Vec<_>>().join(" and ");
            return Err(Status::failed_precondition(format!(
                "{urls} belong to different clusters"
            )));
        }
        if leaders.len() > 1 {
            self.check_not_split(&leaders).await?;
        }
        match members.is_empty() {
            true => Err(Status::unavailable(
                Vec::from_iter(failures.into_values()).join("; "),
            )),
            false => Ok((members, failures)),
        }
    }

    /// `leaders` maps each leader to an endpoint that follows it. Leaders also differ during an election, so this fails
    /// only if one endpoint does not list the leader of another as a member.
    async fn check_not_split(&self, leaders: &BTreeMap<u64, String>) -> Result<(), Status> {
        for url in leaders.values() {
            let Ok(listed) = self.client(url)?.call(MemberListRequest::default()).await else {
                continue;
            };
            let is_listed = |id: u64| listed.members.iter().any(|it| it.id == id);
            if let Some((_, other)) = leaders
                .iter()
                .find(|(id, other)| *other != url && !is_listed(**id))
            {
                return Err(Status::failed_precondition(format!(
                    "{url} and {other} {SPLIT}"
                )));
            }
        }
        Ok(())
    }

    /// Asks for the report of member `id` through the member at `url`, after a direct call has failed.
    /// A member that has never reached its leader, or whose disk is full, serves no clients, but answers on its peer
    /// port. If a member has no client URL, the error from its peer port is appended to that of the call.
    async fn ask_through(&self, url: &str, id: u64, absent: NoReport) -> Answer {
        let overview = async { self.client(url)?.call(OverviewRequest::default()).await };
        let members = overview.await.unwrap_or_default().members;
        let member = members
            .into_iter()
            .find(|it| it.id == id)
            .unwrap_or_default();
        let serves_no_clients = |it: &Details| it.is_cut_off || it.is_disk_full;
        match (member.report, absent) {
            (Some(report), _) if report.details.as_ref().is_some_and(serves_no_clients) => {
                Ok(report)
            }
            (None, NoReport::Failed(error))
                if member.client_urls.is_empty() && !member.error.is_empty() =>
            {
                Err(NoReport::Failed(format!("{error}; {}", member.error)))
            }
            (_, absent) => Err(absent),
        }
    }

    /// Waits for a call. A member whose disk is full closes gRPC connections, and gives the reason only over HTTP/1.1.
    async fn unless_full<T>(
        &self,
        url: &str,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let answer = call.await;
        if matches!(&answer, Err(status) if is_silence(status) && status.code() != Code::DeadlineExceeded)
            && let Ok(reason) = health_page::reason(self.connection, url, Some(PAGE_TIMEOUT)).await
            && reason == "DISK ERROR:the disk is full"
        {
            return Err(Status::unavailable(DISK_FULL));
        }
        answer
    }

    /// Calls are not repeated, so that silent members take no time. But a token may have expired.
    async fn status(&self, url: &str) -> Result<StatusResponse, Status> {
        let client = self.client(url)?;
        match client.call(StatusRequest {}).await {
            Err(status) if !is_silence(&status) => client.call(StatusRequest {}).await,
            answer => answer,
        }
    }

    async fn ask(&self, id: u64, urls: &[String], hash_revision: i64) -> Answer {
        let mut failures = Vec::new();
        for url in urls {
            match self.unless_full(url, self.report(url, hash_revision)).await {
                Err(status)
                    if is_silence(&status)
                        && let Some(page) = self.unhealthy(url).await =>
                {
                    return Err(NoReport::Unhealthy(page));
                }
                Ok(report) if report.header.is_some_and(|it| it.member_id == id) => {
                    return Ok(report);
                }
                Ok(_) => failures.push(format!("{url}: another member answers there")),
                Err(status) => failures.push(at(url, &status).message().to_owned()),
            }
        }
        Err(NoReport::Failed(match failures.is_empty() {
            true => "it has no client URL, because it has never served in this cluster".to_owned(),
            false => failures.join("; "),
        }))
    }

    /// Returns the health page of a member that waits, or that has no leader and so refuses a login.
    async fn unhealthy(&self, url: &str) -> Option<HealthPage> {
        let page = health_page::read(self.connection, url, PAGE_TIMEOUT)
            .await
            .ok()?;
        (State::of_page(&page) != State::Running).then_some(page)
    }

    async fn report(&self, url: &str, hash_revision: i64) -> Result<ReportResponse, Status> {
        let client = self.client(url)?.with(|options| {
            if hash_revision > 0 {
                options.timeout = options.timeout.max(HASH_TIMEOUT);
            }
        });
        let refusal = match client.call(ReportRequest { hash_revision }).await {
            Err(status) if !is_silence(&status) => status,
            answer => return answer,
        };
        // The member does not know the call, or the user may not make it.
        let mut report = from_status(self.status(url).await?);
        report.is_etcd = refusal.code() == Code::Unimplemented;
        if hash_revision > 0 {
            let hashed = client
                .call(HashKvRequest {
                    revision: hash_revision,
                })
                .await;
            report.hash = hashed.ok().map(|it| Hash {
                revision: hash_revision,
                compact_revision: it.compact_revision,
                hash: it.hash,
            });
        }
        Ok(report)
    }
}

/// Whether a call has got no answer, in contrast to a refusal.
pub(super) fn is_silence(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled
    )
}

fn at(url: &str, status: &Status) -> Status {
    Status::new(status.code(), format!("{url}: {}", status.message()))
}

fn from_status(status: StatusResponse) -> ReportResponse {
    let is_raised = |alarm: &&str| status.errors.iter().any(|error| error.contains(alarm));
    ReportResponse {
        header: status.header,
        leader: status.leader,
        committed_index: status.raft_index,
        applied_index: status.raft_applied_index,
        size_bytes: status.db_size.try_into().unwrap_or(0),
        quota_bytes: status.db_size_quota.try_into().unwrap_or(0),
        alarms: ALARMS
            .into_iter()
            .filter(is_raised)
            .map(String::from)
            .collect(),
        version: status.version,
        hash: None,
        details: None,
        is_etcd: false,
    }
}
