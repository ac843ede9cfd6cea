//! `quorate cert`: creates a private certificate authority (CA) for a cluster, and certificates
//! signed by it.

mod authority;
mod error;
mod files;
mod hosts;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};

use self::{authority::Days, files::Directory};
pub use self::{error::CertError, hosts::MemberHosts};

/// Arguments of `quorate cert`.
#[derive(Clone, Debug, Parser)]
pub struct CertCommand {
    #[command(subcommand)]
    action: Action,
}

#[derive(Clone, Debug, Subcommand)]
enum Action {
    /// Create the CA of a cluster
    Init {
        #[command(flatten)]
        place: Place,
        /// Validity of the CA, in days
        #[arg(long, default_value_t = 3650)]
        days: Days,
    },
    /// Create or renew certificates for members
    ///
    /// They are used for connections from clients and between members. Each member is NAME=HOST;
    /// further hosts are separated by commas. A list as in --initial-cluster is accepted, too; only
    /// the hosts of its URLs are used. localhost and its addresses are always added, and a
    /// renewed certificate keeps the hosts of the earlier one.
    Member {
        /// Names of members and the hosts to which clients and other members connect
        #[arg(required = true, value_name = "NAME=HOST,…")]
        members: Vec<String>,
        #[command(flatten)]
        place: Place,
        /// Validity of the certificates, in days
        #[arg(long, default_value_t = 365)]
        days: Days,
    },
    /// Create or renew a client certificate
    ///
    /// If authentication is enabled, members with --client-cert-auth identify the client as this
    /// user.
    Client {
        /// Name of the user
        #[arg(value_name = "USER")]
        user: String,
        #[command(flatten)]
        place: Place,
        /// Validity of the certificate, in days
        #[arg(long, default_value_t = 365)]
        days: Days,
    },
}

#[derive(Args, Clone, Debug)]
struct Place {
    /// Directory for the CA and the certificates
    #[arg(long, value_name = "DIR", default_value = "certs")]
    dir: PathBuf,
}

impl CertCommand {
    /// Writes the files. Returns the text to print: a line for each file with its purpose.
    ///
    /// # Errors
    /// See [`CertError`].
    pub fn run(&self) -> Result<String, CertError> {
        match &self.action {
            Action::Init { place, days } => {
                let directory = Directory::create(&place.dir)?;
                let (cert, key) = authority::generate(*days)?;
                directory.write_authority(&cert, &key)
            }
            Action::Member {
                members,
                place,
                days,
            } => {
                let members = hosts::parse(members)?;
                let directory = Directory::of(&place.dir);
                let authority = directory.authority()?;
                let mut lines = String::new();
                for mut member in members {
                    let name = format!("member-{}", member.name);
                    let mut kept = directory.hosts(&name);
                    kept.retain(|it| !member.hosts.contains(it));
                    member.hosts.extend(kept.iter().cloned());
                    let issued = authority.issue_member(&member.hosts, *days)?;
                    let purpose = format!("member {}: {}", member.name, member.hosts.join(", "));
                    lines += &directory.write(&name, &issued, &purpose)?;
                    if !kept.is_empty() {
                        lines += &format!(
                            "It keeps {} from the earlier certificate. To drop a host, remove {name}.crt first.\n",
                            kept.join(", ")
                        );
                    }
                }
                Ok(lines)
            }
            Action::Client { user, place, days } => {
                files::check_name(user)?;
                let directory = Directory::of(&place.dir);
                let authority = directory.authority()?;
                let issued = authority.issue_client(user, *days)?;
                directory.write(&format!("client-{user}"), &issued, &format!("user {user}"))
            }
        }
    }
}

#[cfg(test)]
mod tests;
