//! `quorate doctor`: examines a cluster, and prints the findings.

use std::{process::ExitCode, time::Duration};

use futures_util::future::join_all;
use quorate_doctor::{
    State, runs_etcd,
    units::{bytes, counted},
};
use quorate_net::GRPC_REFUSED;
use quorate_proto::insight::{Details, Finding, Member, OverviewResponse, finding::Severity};
use serde_json::{Value, json};
use tonic::{Code, Status};

use super::{
    Result,
    cli::{DoctorCommand, Output},
    connection::Connection,
    examination::{DISK_FULL, SPLIT, examine, is_silence},
    health_page,
    progress::Step,
    say,
    text::{escape, table},
};

mod takeover;

pub use takeover::Candidate;

/// A member whose leader has just gone sends its health page only when its own read has timed out, by default after 7 s.
const PAGE_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) async fn run(command: DoctorCommand) -> Result<ExitCode> {
    let connection = Connection::new(&command.connection).await?;
    let step = Step::begin("examining");
    let examined = examine(&connection, None, !command.skip_hashes).await;
    let mut overview = match examined {
        Ok(overview) => overview,
        Err(status) => {
            let findings = without_access(&connection, &status).await;
            OverviewResponse {
                members: Vec::new(),
                verdict: quorate_doctor::verdict(&[], &findings),
                findings,
            }
        }
    };
    drop(step);
    for finding in &mut overview.findings {
        finding.next_step = connection.advice.complete(&finding.next_step);
    }
    Ok(report(&command, &overview))
}

/// Finds out why no endpoint has listed the members.
async fn without_access(connection: &Connection, status: &Status) -> Vec<Finding> {
    if let Some(expired) = quorate_doctor::expired(&connection.explain(status)) {
        return vec![expired];
    }
    if let Some(refusal) = refused(status) {
        return vec![refusal];
    }
    let pages = connection.endpoints.iter().map(async |url| {
        let page = health_page::read(connection, url.as_str(), PAGE_TIMEOUT).await;
        (url.to_string(), page)
    });
    quorate_doctor::of_endpoints(&join_all(pages).await, status.message())
}

/// Runs `quorate doctor --before-takeover`.
pub(crate) async fn before_takeover(
    command: DoctorCommand,
    candidate: std::result::Result<Candidate, String>,
) -> Result<ExitCode> {
    let findings = takeover::examine(candidate).await;
    let verdict = match findings.iter().map(Finding::severity).max() {
        Some(Severity::Failure) => "A takeover of this member would fail.",
        Some(Severity::Warning) => {
            "A takeover of this member may fail or lose something, so read the warnings first."
        }
        _ => "No check has found an obstacle to a takeover of this member.",
    };
    let overview = OverviewResponse {
        members: Vec::new(),
        findings,
        verdict: verdict.to_owned(),
    };
    Ok(report(&command, &overview))
}

fn report(command: &DoctorCommand, overview: &OverviewResponse) -> ExitCode {
    let failing = if command.strict {
        Severity::Warning
    } else {
        Severity::Failure
    };
    let is_ok = overview.findings.iter().all(|it| it.severity() < failing);
    match command.output {
        Output::Text => print(overview),
        Output::Json => say(format!("{:#}", to_json(overview, is_ok))),
    }
    if is_ok {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// Returns `None` if no member has given a reason.
fn refused(status: &Status) -> Option<Finding> {
    let (cause, next_step) = match status.code() {
        _ if status.message().ends_with("not supported for learner") => (
            "Only learners answer, and they do not list the members.",
            "Give the URL of a running voter in --endpoints.",
        ),
        _ if status.message().contains(DISK_FULL) => (
            "The disk of this member is full, and the other members go on without it.",
            "Free space on that disk or extend it. To examine the cluster meanwhile, give the URL of another member in --endpoints.",
        ),
        _ if is_silence(status) => return None,
        _ if status.message() == GRPC_REFUSED => (
            "The endpoint is a URL of --listen-client-http-urls.",
            "Give an https URL of --listen-client-urls, with --cacert, --cert and --key.",
        ),
        _ if status.message().contains("authentication failed") => (
            "The name or the password is wrong.",
            "Correct --user and --password.",
        ),
        _ if status.message().ends_with(SPLIT) => (
            "One side was probably started with --force-new-cluster, and the other still runs. Both accept writes.",
            "Stop the side that is not wanted, and save its writes with `quorate export`. Then add its members again with --join.",
        ),
        Code::Unimplemented => (
            "The endpoint is not a client port.",
            "Give a URL of --listen-client-urls, which usually has the port 2379.",
        ),
        Code::FailedPrecondition => (
            "The endpoints are not voters of one cluster.",
            "Correct --endpoints, or the --initial-cluster of a member that has bootstrapped a cluster of its own.",
        ),
        _ => (
            "The cluster has refused the call.",
            "Give --user or --cert of a user with the role root.",
        ),
    };
    Some(Finding {
        check: "no-access".to_owned(),
        severity: Severity::Failure.into(),
        summary: "The cluster cannot be examined".to_owned(),
        cause: cause.to_owned(),
        evidence: status.message().to_owned(),
        next_step: next_step.to_owned(),
        caused_by: String::new(),
    })
}

fn print(overview: &OverviewResponse) {
    // Names and errors come from the members.
    let text = |text: &str| escape(text.as_bytes());
    say(format!("{}\n", text(&overview.verdict)));
    if !overview.members.is_empty() {
        let members = overview.members.iter();
        let priorities = members.clone().filter_map(priority);
        let priorities_differ = priorities.clone().min() != priorities.max();
        table(
            ["MEMBER", "ID", "ROLE", "REVISION", "LAG", "SIZE", "VERSION"],
            members.map(|it| row(it, priorities_differ)),
        );
        say("");
    }
    let (causes, mut consequences): (Vec<&Finding>, Vec<&Finding>) = overview
        .findings
        .iter()
        .partition(|it| it.caused_by.is_empty());
    for finding in &causes {
        let severity = finding.severity().as_str_name();
        say(format!(
            "{severity}: {} [{}]",
            text(&finding.summary),
            finding.check
        ));
        say(format!("  evidence:  {}", text(&finding.evidence)));
        for other in consequences.extract_if(.., |it| it.caused_by == finding.check) {
            say(format!(
                "  also:      {} [{}]: {}",
                text(&other.summary),
                other.check,
                text(&other.evidence)
            ));
        }
        say(format!("  cause:     {}", finding.cause));
        say(format!(
            "  next step: {}\n",
            finding.next_step.replace(char::is_control, " ")
        ));
    }
    let count = |severity, noun| {
        let found = causes.iter().filter(|it| it.severity() == severity);
        counted(found.count() as u64, noun)
    };
    say(format!(
        "{}, {}",
        count(Severity::Failure, "failure"),
        count(Severity::Warning, "warning")
    ));
}

fn role(member: &Member) -> &'static str {
    match &member.report {
        None if State::of(member) == State::Waiting => "waiting",
        None if State::of(member) == State::WithoutLeader => "follower",
        None => "unreachable",
        Some(_) if member.is_learner => "learner",
        Some(report) if report.leader == member.id => "leader",
        Some(_) => "follower",
    }
}

fn revision(member: &Member) -> Option<i64> {
    Some(member.report.as_ref()?.header?.revision)
}

fn details(member: &Member) -> Option<&Details> {
    member.report.as_ref()?.details.as_ref()
}

/// A learner has none.
fn priority(member: &Member) -> Option<u32> {
    details(member)?
        .leader_priority
        .filter(|_| !member.is_learner)
}

fn row(member: &Member, shows_priority: bool) -> [String; 7] {
    let remark = match priority(member) {
        Some(priority) if shows_priority => format!(", priority {priority}"),
        _ if details(member).is_some_and(|it| it.is_serving_learner) => ", serving".to_owned(),
        _ if State::of(member) == State::WithoutLeader => ", no leader".to_owned(),
        _ => String::new(),
    };
    let etcd = runs_etcd(member).then(|| {
        format!(
            "etcd {}",
            member.report.as_ref().map_or("", |it| &it.version)
        )
    });
    let version = details(member).map(quorate_doctor::release).or(etcd);
    let known = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    let report = member.report.as_ref();
    [
        escape(member.name.as_bytes()),
        format!("{:x}", member.id),
        role(member).to_owned() + &remark,
        known(revision(member).map(|it| it.to_string())),
        known(report.map(|_| member.lag.to_string())),
        known(report.map(|it| bytes(it.size_bytes))),
        known(version.map(|it| escape(it.as_bytes()))),
    ]
}

fn to_json(overview: &OverviewResponse, is_ok: bool) -> Value {
    let members = overview.members.iter().map(|member| {
        let report = member.report.as_ref();
        json!({
            "name": member.name,
            "id": format!("{:x}", member.id),
            "role": role(member),
            "leader_priority": priority(member),
            "is_serving_learner": details(member).map(|it| it.is_serving_learner),
            "revision": revision(member),
            "lag": report.map(|_| member.lag),
            "size_bytes": report.map(|it| it.size_bytes),
            "version": details(member).map(|it| &it.version),
            "commit": details(member).map(|it| &it.commit).filter(|it| !it.is_empty()),
        })
    });
    let findings = overview.findings.iter().map(|finding| {
        json!({
            "check": finding.check,
            "severity": finding.severity().as_str_name().to_lowercase(),
            "summary": finding.summary,
            "cause": finding.cause,
            "evidence": finding.evidence,
            "next_step": finding.next_step,
            "caused_by": Some(&finding.caused_by).filter(|it| !it.is_empty()),
        })
    });
    json!({"ok": is_ok, "verdict": overview.verdict, "members": Value::from_iter(members), "findings": Value::from_iter(findings)})
}
