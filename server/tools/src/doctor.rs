//! `quorate doctor`: examines a cluster, and prints the findings.

use std::process::ExitCode;

use quorate_doctor::units::{bytes, counted};
use quorate_net::GRPC_REFUSED;
use quorate_proto::insight::{Details, Finding, Member, OverviewResponse, finding::Severity};
use serde_json::{Value, json};
use tonic::{Code, Status};

use super::{
    Result,
    cli::{DoctorCommand, Output},
    connection::Connection,
    examination::{DISK_FULL, SPLIT, examine, is_silence},
    progress::Step,
    say,
    text::{escape, table},
};

mod takeover;

pub use takeover::Candidate;

pub(crate) async fn run(command: DoctorCommand) -> Result<ExitCode> {
    let connection = Connection::new(&command.connection).await?;
    let step = Step::begin("examining");
    let examined = examine(&connection, None, !command.skip_hashes).await;
    drop(step);
    let mut overview = examined.unwrap_or_else(|status| OverviewResponse {
        members: Vec::new(),
        findings: vec![
            quorate_doctor::expired(&connection.explain(&status))
                .unwrap_or_else(|| not_examined(&status)),
        ],
    });
    for finding in &mut overview.findings {
        finding.next_step = connection.advice.complete(&finding.next_step);
    }
    Ok(report(&command, &overview))
}

/// Runs `quorate doctor --before-takeover`.
pub(crate) async fn before_takeover(
    command: DoctorCommand,
    candidate: std::result::Result<Candidate, String>,
) -> Result<ExitCode> {
    let (members, findings) = (Vec::new(), takeover::examine(candidate).await);
    Ok(report(&command, &OverviewResponse { members, findings }))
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

/// Scripts get this as a finding, too.
fn not_examined(status: &Status) -> Finding {
    let (cause, next_step) = match status.code() {
        _ if status.message().ends_with("not supported for learner") => (
            "Only learners answer, and they do not list the members.",
            "Give the URL of a running voter in --endpoints.",
        ),
        _ if status.message().contains(DISK_FULL) => (
            "The disk of this member is full, and the other members go on without it.",
            "Free space on that disk or extend it. To examine the cluster meanwhile, give the URL of another member in --endpoints.",
        ),
        _ if is_silence(status) => (
            "No endpoint answers. With a password, a cluster without a leader looks the same, because a login needs one.",
            "Check that the members run, and --endpoints, --cacert, --cert and --key. `curl URL/health` needs no login.",
        ),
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
    Finding {
        check: "no-access".to_owned(),
        severity: Severity::Failure.into(),
        summary: "The cluster cannot be examined".to_owned(),
        cause: cause.to_owned(),
        evidence: status.message().to_owned(),
        next_step: next_step.to_owned(),
    }
}

fn print(overview: &OverviewResponse) {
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
    // Names and errors come from the members.
    let text = |text: &str| escape(text.as_bytes());
    for finding in &overview.findings {
        let severity = finding.severity().as_str_name();
        say(format!(
            "{severity}: {} [{}]",
            text(&finding.summary),
            finding.check
        ));
        say(format!("  evidence:  {}", text(&finding.evidence)));
        say(format!("  cause:     {}", finding.cause));
        say(format!("  next step: {}\n", finding.next_step));
    }
    let count = |severity, noun| {
        let found = overview
            .findings
            .iter()
            .filter(|it| it.severity() == severity);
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
        _ => String::new(),
    };
    let known = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    let report = member.report.as_ref();
    [
        escape(member.name.as_bytes()),
        format!("{:x}", member.id),
        role(member).to_owned() + &remark,
        known(revision(member).map(|it| it.to_string())),
        known(report.map(|_| member.lag.to_string())),
        known(report.map(|it| bytes(it.size_bytes))),
        known(details(member).map(|it| escape(quorate_doctor::release(it).as_bytes()))),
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
        })
    });
    json!({"ok": is_ok, "members": Value::from_iter(members), "findings": Value::from_iter(findings)})
}
