//! Checks what a start needs from this machine: ports, limits, and the location of backups.

use std::{io, path::Path};

use quorate_config::Config;
use quorate_member::{StartError, TriedPort};
use quorate_proto::insight::{Finding, finding::Severity};

use super::{Check, refused};
use crate::placement;

/// `is_running` says whether etcd runs.
pub(super) async fn check(
    config: &Config,
    limits: Result<(), StartError>,
    is_running: bool,
) -> Vec<Finding> {
    let ports = quorate_member::try_ports(config).await.into_iter();
    let ports = ports.filter_map(|port| check_port(port, is_running));
    let limits = limits.err().map(|error| {
        Check("limits", Severity::Warning).found(
            "A limit of this process is too low",
            error,
            "Quorate would stop with this message, unless its service has other limits than this shell.",
            "Check the limits of the service, for example with `systemctl show etcd`.",
        )
    });
    ports.chain(limits).chain(check_backups(config)).collect()
}

fn check_port(port: TriedPort, is_running: bool) -> Option<Finding> {
    let belongs_to_etcd = port.is_of_etcd && is_running;
    match port.error {
        Some(StartError::Listen { error, .. })
            if belongs_to_etcd && error.kind() == io::ErrorKind::AddrInUse =>
        {
            None
        }
        Some(error) => Some(refused("ports", "A port cannot be opened", error)),
        None => belongs_to_etcd.then(|| {
            Check("ports", Severity::Warning).found(
                "Quorate would listen at another address than etcd",
                format!("nothing listens at {}, which is in {}", port.addr, port.flag),
                "These are not the flags of the running etcd, so clients or members may not find Quorate.",
                "Give exactly the flags, variables or configuration file of etcd.",
            )
        }),
    }
}

fn check_backups(config: &Config) -> Option<Finding> {
    let location = &config.backup.as_ref()?.location;
    let error = match location.contains("://") {
        true => quorate_stores::open(location).err()?,
        false => {
            let error = placement::check_directory_can_be_used(Path::new(location)).err()?;
            io::Error::other(format!("{location}: {error}"))
        }
    };
    let summary = "The location of backups cannot be used";
    Some(refused("backups", summary, StartError::BackupStore(error)))
}
