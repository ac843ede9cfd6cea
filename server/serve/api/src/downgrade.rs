//! Handles requests to downgrade the cluster (docs/etcd/membership.md §7.1).

use quorate_config::version::EtcdVersion;
use quorate_core::{Command, Error, Version, version::DowngradeError};
use quorate_node::{Node, NodeError};
use quorate_proto::etcdserverpb::{
    DowngradeInfo, DowngradeRequest, downgrade_request::DowngradeAction,
};
use tonic::Request;

use super::{caller::Caller, context::Context, errors::ApiError, metadata};

/// The only target that etcd 3.7 accepts.
const BEFORE_3_7: Version = Version {
    major: 3,
    minor: 6,
    patch: 0,
};

/// Executes the request, and returns the cluster version before it. A downgrade is only recorded, as in etcd 3.5.
/// A member that reports 3.7 refuses it, because tools would wait for its effects.
pub(super) async fn answer(
    context: &Context,
    caller: &Caller,
    request: &Request<DowngradeRequest>,
) -> Result<String, ApiError> {
    let (changed_code, request) = (
        metadata::changed_code(request.metadata()),
        request.get_ref(),
    );
    let action = DowngradeAction::try_from(request.action).map_err(|_| ApiError::UnknownMethod)?;
    let target = match action {
        DowngradeAction::Cancel => None,
        DowngradeAction::Validate | DowngradeAction::Enable => {
            Some(parse(&request.version).ok_or(ApiError::BadDowngradeVersion)?)
        }
    };
    let reported = context.node.options().reported;
    let reports_3_5 = reported.etcd == EtcdVersion::V3_5.server();
    match target.filter(|_| !reports_3_5) {
        None => {}
        Some(BEFORE_3_7) => return Err(ApiError::NoDowngrade),
        Some(_) => return Err(Error::from(DowngradeError::InvalidTarget).into()),
    }
    context.node.read_barrier().await?;
    let check = |state: &quorate_core::StateMachine| {
        if let Some(target) = target {
            state.check_downgrade(target)?;
        }
        state
            .cluster_version()
            .ok_or(DowngradeError::NoClusterVersion)
    };
    let checked = context.node.with_state(check);
    checked.map_err(|error| match error {
        DowngradeError::NoClusterVersion => ApiError::NoClusterVersion(changed_code),
        _ => NodeError::Refused(error.into()).into(),
    })?;
    if action != DowngradeAction::Validate {
        let command = Command::Downgrade { target };
        context.propose(caller, command).await?;
    }
    Ok(reported.etcd_cluster.to_owned())
}

/// Returns the downgrade that is in progress.
pub(super) fn info(node: &Node) -> DowngradeInfo {
    let target = node.with_state(|state| state.downgrade());
    DowngradeInfo {
        enabled: target.is_some(),
        target_version: target.map_or_else(String::new, |target| target.to_string()),
    }
}

/// Parses `3.4` or `3.4.7`. As in etcd, the last number does not matter.
fn parse(text: &str) -> Option<Version> {
    let minor = match text.split('.').count() {
        2 => text,
        _ => text.rsplit_once('.')?.0,
    };
    format!("{minor}.0").parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_have_two_or_three_numbers() {
        for text in ["3.4", "3.4.0", "3.4.7"] {
            let parsed = parse(text).map(|version| version.to_string());
            assert_eq!(parsed.as_deref(), Some("3.4.0"), "{text}");
        }
        for text in ["", "x", "3", "3.x", "3.4.5.6"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
