//! `quorate doctor --before-takeover`: says whether this machine's etcd could be taken over. The checks run the code of
//! a starting member, as far as that is possible while etcd has the ports and the data directory.

mod data;
mod machine;
mod network;

use std::time::Instant;

use quorate_config::Config;
use quorate_member::StartError;
use quorate_proto::insight::{Finding, finding::Severity};

use crate::placement;

/// What only a real start, or another machine, can show.
const NOT_CHECKED: &str = "the calls from the other machines to this one, and the names that they have for its address; \
    proxies and firewalls that treat HTTP/2 differently without showing it; the certificates of clients, and the server \
    name that they send; the limits and the sandbox of the service; Unix sockets; the access to an S3 bucket; whether the \
    other members have current data";

/// A member as the flags of etcd describe it.
pub struct Candidate {
    /// Its configuration.
    pub config: Config,
    /// What a start would log about its flags.
    pub warnings: Vec<String>,
    /// Whether the limits of this process, such as that of open files, would allow a start.
    pub limits: Result<(), StartError>,
}

/// The result of one check.
struct Check(&'static str, Severity);

impl Check {
    fn found(
        self,
        summary: &str,
        evidence: impl ToString,
        cause: &str,
        next_step: &str,
    ) -> Finding {
        Finding {
            check: self.0.to_owned(),
            severity: self.1.into(),
            summary: summary.to_owned(),
            cause: cause.to_owned(),
            evidence: evidence.to_string(),
            next_step: next_step.to_owned(),
            caused_by: String::new(),
        }
    }
}

/// A start would end with this error, whose message has the remedy.
fn refused(check: &'static str, summary: &str, error: impl ToString) -> Finding {
    let next_step = "Do what the message says, and run this command again.";
    Check(check, Severity::Failure).found(
        summary,
        error,
        "Quorate would stop with this message.",
        next_step,
    )
}

/// Returns the findings for this member, or for the error in its flags.
pub(super) async fn examine(candidate: Result<Candidate, String>) -> Vec<Finding> {
    let Candidate {
        config,
        warnings,
        limits,
    } = match candidate {
        Ok(valid) => valid,
        Err(error) => return vec![refused("flags", "The flags are refused", error)],
    };
    let warn = |warning: &String| {
        let cause = "Quorate would start, and log this.";
        Check("flags", Severity::Note).found(
            "A flag is treated differently",
            warning,
            cause,
            "See docs/reference/flags.md.",
        )
    };
    let mut findings: Vec<Finding> = warnings.iter().chain(&config.warnings).map(warn).collect();
    if let Err(error) = placement::check_launcher(&config.data_dir) {
        let summary = "Another program manages this etcd";
        findings.push(refused("launcher", summary, error));
    }
    // Without the directory of etcd, automatic certificates would be created.
    if let Some(finding) = data::check_directory(&config.data_dir) {
        findings.push(finding);
        return findings;
    }
    let is_running = data::is_running(&config.data_dir);
    findings.extend(machine::check(&config, limits, is_running).await);
    let started = Instant::now();
    let preview = data::read(&config).await;
    let preview = preview.map_err(|finding| findings.push(*finding));
    let read_s = started.elapsed().as_secs_f64();
    let outgoing = quorate_member::load_credentials(&config).map_err(|error| {
        let summary = "A certificate, key or password is refused";
        findings.push(refused("certificates", summary, error));
    });
    if let Ok(preview) = preview {
        findings.extend(data::check_data(&preview));
        let of_network = match outgoing {
            Ok(outgoing) => network::check(outgoing, &preview, is_running).await,
            Err(()) => Vec::new(),
        };
        let is_network_sound = of_network.is_empty();
        findings.extend(of_network);
        if findings.iter().all(|it| it.severity() < Severity::Failure) {
            findings.push(data::forecast(&preview, read_s, is_network_sound));
        }
    }
    findings.push(Check("not-checked", Severity::Note).found(
        "Some obstacles cannot be checked from here",
        NOT_CHECKED,
        "They show only on another machine, or when Quorate has the ports.",
        "Run this command on each machine. After switching the first member, read its log before you switch the second.",
    ));
    findings
}
