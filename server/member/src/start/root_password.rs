//! `--root-password-file`: makes sure that authentication is enabled, and that root has this password.

use std::{
    fs::File,
    io::{self, Read as _},
    path::{Path, PathBuf},
    time::Duration,
};

use quorate_auth::{
    PASSWORD_BYTES_MAX,
    audit::{Call, Event, Line},
};
use quorate_config::file_kind;
use quorate_core::{
    Command, Valid,
    auth::{AuthRequest, Author, Credential, UserContent},
};
use quorate_node::Node;
use quorate_runtime::clock;

/// The name of the user, and of its role.
const ROOT: &str = "root";

/// More than the longest password needs in UTF-16, with a byte order mark and a line break.
const FILE_BYTES_MAX: u64 = 4 * PASSWORD_BYTES_MAX as u64;

/// Pause after a step has failed, for example without a leader.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// After this many failures, the reason is logged. Members that start together make each other's first
/// steps fail.
const USUAL_FAILURES_MAX: u64 = 10;

/// The content of the file.
pub struct RootPassword(pub(super) String);

/// Why the file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum RootPasswordError {
    /// It cannot be read as text.
    #[error("--root-password-file: cannot read {0}: {1}; give a readable file with the password")]
    Read(PathBuf, io::Error),
    /// It has no valid password.
    #[error(
        "--root-password-file: {0} has no valid password; write one line with 1 to {PASSWORD_BYTES_MAX} \
         bytes to it"
    )]
    Invalid(PathBuf),
    /// The API cannot give such a user a password.
    #[error(
        "--root-password-file: the user root was added with --no-password; remove the flag, or start \
         without it, disable authentication and delete that user"
    )]
    NoPasswordUser,
}

/// What came of one step.
enum Progress {
    Done,
    Changed,
    Impossible,
}

impl RootPassword {
    /// Reads the password, if there is a file. A byte order mark, its line break and blank lines after it are not part of it.
    ///
    /// # Errors
    /// The file cannot be read, or has no valid password.
    pub fn read(path: Option<&Path>) -> Result<Option<Self>, RootPasswordError> {
        let Some(path) = path else { return Ok(None) };
        let mut bytes = Vec::new();
        let read =
            File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
        read.map_err(|error| RootPasswordError::Read(path.to_owned(), error))?;
        let text = file_kind::decode(&bytes).unwrap_or_default();
        let (line, rest) = text.split_once(['\r', '\n']).unwrap_or((&text, ""));
        let is_whole = (bytes.len() as u64) < FILE_BYTES_MAX;
        if !is_whole || !rest.trim().is_empty() || !(1..=PASSWORD_BYTES_MAX).contains(&line.len()) {
            return Err(RootPasswordError::Invalid(path.to_owned()));
        }
        if line.trim() != line {
            tracing::warn!(
                code = "root-password-spaces",
                "the spaces around the password in --root-password-file are a part of it; remove them \
                 if they are not meant"
            );
        }
        Ok(Some(Self(line.to_owned())))
    }

    /// Makes the changes that are missing. Needs a leader only if there are any. Gives up when the member stops.
    pub(super) async fn establish(&self, node: &Node) -> Result<(), RootPasswordError> {
        let (mut is_current, mut failures) = (false, 0);
        while !node.is_stopping() {
            match self.step(node, is_current).await {
                Ok(Progress::Done) => break,
                Ok(Progress::Changed) => is_current = true,
                Ok(Progress::Impossible) => return Err(RootPasswordError::NoPasswordUser),
                Err(reason) => {
                    failures += 1;
                    if failures == USUAL_FAILURES_MAX {
                        tracing::warn!(
                            code = "root-password-pending",
                            reason,
                            "clients wait until the password of root is set"
                        );
                    }
                    clock::sleep(RETRY_INTERVAL).await;
                }
            }
        }
        Ok(())
    }

    /// Makes the next change. Unless the state `is_current`, it only brings that up to date.
    async fn step(&self, node: &Node, is_current: bool) -> Result<Progress, String> {
        let (is_enabled, root) = node.with_state(|state| {
            let root = state.user_contents().find(|(name, _)| *name == ROOT);
            (state.auth_enabled(), root.map(|(_, user)| user))
        });
        let is_right = self.is_that_of(root.as_ref(), node).await?;
        let has_role = node.with_state(|state| state.roles().any(|it| it == ROOT));
        // Root has its rights without the role, too, so clients need not wait for a leader to add it.
        if is_enabled && is_right && (has_role || node.leader().is_none()) {
            return Ok(Progress::Done);
        }
        if !is_current {
            node.read_barrier().await.map_err(|it| it.to_string())?;
            return Ok(Progress::Changed);
        }
        let name = ROOT.to_owned();
        let (request, done) = match root {
            None => {
                let credential = Credential::PasswordHash(self.hash(node).await?);
                (AuthRequest::UserAdd { name, credential }, "user root added")
            }
            Some(root) if root.credential == Credential::NoPassword => {
                return Ok(Progress::Impossible);
            }
            Some(_) if !is_right => {
                let password_hash = self.hash(node).await?;
                let change = AuthRequest::UserChangePassword {
                    name,
                    password_hash,
                };
                (change, "password of root changed")
            }
            Some(_) if !has_role => (AuthRequest::RoleAdd { name }, "role root added"),
            Some(root) if !root.roles.contains(&name) => {
                let (user, role) = (name.clone(), name);
                (
                    AuthRequest::UserGrantRole { user, role },
                    "role root granted",
                )
            }
            Some(_) => (AuthRequest::Enable, "authentication enabled"),
        };
        let request = Valid::<AuthRequest>::check(request).map_err(|it| it.to_string())?;
        let proposed = node.propose(&Author::Member, &Command::Auth(request)).await;
        let (revision, _) = proposed.map_err(|it| it.to_string())?;
        if let Some(log) = &node.replica().audit_log {
            let call = Call {
                method: "--root-password-file",
                subject: Some(done),
                ..Call::default()
            };
            log.record(&Line::call(clock::wall_ms(), Event::Admin, call, revision));
        }
        tracing::info!("--root-password-file: {done}");
        Ok(Progress::Changed)
    }

    async fn is_that_of(&self, user: Option<&UserContent>, node: &Node) -> Result<bool, String> {
        let Some(Credential::PasswordHash(hash)) = user.map(|it| &it.credential) else {
            return Ok(false);
        };
        let compared = node.auth().passwords.is_right(self.0.clone(), hash.clone());
        compared.await.map_err(|error| format!("{error:?}"))
    }

    async fn hash(&self, node: &Node) -> Result<String, String> {
        let hashed = node.auth().passwords.hash(self.0.clone());
        hashed.await.map_err(|error| format!("{error:?}"))
    }
}
