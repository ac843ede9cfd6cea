//! Checks passwords: after a password was replaced, the old one is rejected, and the current one is
//! always accepted. Each password of a history has a unique number.

use quorate_core::auth::{AuthRequest, Credential};

use super::super::Finding;
use crate::history::{History, Operation, Outcome, Request, What, reason};

pub(super) fn check(history: &History, operations: &[Operation<'_>]) -> Result<(), Finding> {
    let mut changes = Change::inherited(history);
    changes.extend(operations.iter().filter_map(Change::of));
    for operation in operations {
        let (Request::Login { user, password }, Some((end_ns, _, outcome))) =
            (operation.request, operation.end)
        else {
            continue;
        };
        let of_user: Vec<&Change<'_>> = changes
            .iter()
            .filter(|change| change.user == user)
            .collect();
        let (giving, others): (Vec<&Change<'_>>, Vec<&Change<'_>>) = of_user
            .iter()
            .partition(|change| change.password == Some(password));
        let login = Login {
            operation,
            end_ns,
            giving,
            others,
        };
        match outcome {
            Outcome::Ok(_) => login.check_passed()?,
            Outcome::Failed(text) if text == reason::BAD_PASSWORD => login.check_refused()?,
            _ => {}
        }
    }
    Ok(())
}

/// A request that sets a user's password or deletes the user, unless it was rejected.
struct Change<'a> {
    user: &'a str,
    password: Option<&'a str>,
    /// What made the change, for messages, and its records.
    name: String,
    records: Vec<usize>,
    /// Time of the request, nanoseconds.
    invoke_ns: u64,
    /// Time of the response, nanoseconds.
    acknowledged_ns: Option<u64>,
}

impl<'a> Change<'a> {
    fn of(operation: &'a Operation<'a>) -> Option<Self> {
        let Request::Auth(change) = operation.request else {
            return None;
        };
        let (user, password) = Self::effect(change)?;
        operation.may_have_happened().then(|| Self {
            user,
            password,
            name: format!("op{}", operation.id),
            records: operation.records(),
            invoke_ns: operation.invoke_ns,
            acknowledged_ns: operation.acknowledged().map(|(at_ns, _)| at_ns),
        })
    }

    /// The passwords with which a lineage begins.
    fn inherited(history: &'a History) -> Vec<Self> {
        let records = history.records().iter().enumerate();
        let changes = records.filter_map(|(record, entry)| {
            let What::Inherits(change) = &entry.what else {
                return None;
            };
            let (user, password) = Self::effect(change)?;
            Some(Self {
                user,
                password,
                name: "an earlier history".to_owned(),
                records: vec![record],
                invoke_ns: 0,
                acknowledged_ns: Some(0),
            })
        });
        changes.collect()
    }

    /// The user whose password a change sets or removes, and the new password.
    fn effect(change: &AuthRequest) -> Option<(&str, Option<&str>)> {
        Some(match change {
            AuthRequest::UserAdd { name, credential } => match credential {
                Credential::PasswordHash(password) => (name, Some(password.as_str())),
                Credential::NoPassword => (name, None),
            },
            AuthRequest::UserChangePassword {
                name,
                password_hash,
            } => (name, Some(password_hash.as_str())),
            AuthRequest::UserDelete { name } => (name, None),
            _ => return None,
        })
    }

    /// Whether it was acknowledged before `at_ns`, so that it takes effect before then.
    fn is_over_before(&self, at_ns: u64) -> bool {
        self.acknowledged_ns.is_some_and(|over_ns| over_ns < at_ns)
    }
}

/// A login, with the changes that set its password, and all other password changes of its user.
struct Login<'a> {
    operation: &'a Operation<'a>,
    end_ns: u64,
    giving: Vec<&'a Change<'a>>,
    others: Vec<&'a Change<'a>>,
}

impl Login<'_> {
    /// Checks that the password had not been replaced before the login.
    fn check_passed(&self) -> Result<(), Finding> {
        let id = self.operation.id;
        if !self
            .giving
            .iter()
            .any(|change| change.invoke_ns <= self.end_ns)
        {
            let text = format!("op{id} succeeded with a password that was never set");
            return Finding::err(text, self.operation.records());
        }
        let replaced = self.others.iter().find(|other| {
            other.is_over_before(self.operation.invoke_ns)
                && self
                    .giving
                    .iter()
                    .all(|change| change.is_over_before(other.invoke_ns))
        });
        let Some(replaced) = replaced else {
            return Ok(());
        };
        let text = format!(
            "op{id} succeeded with a password that {} had replaced",
            replaced.name
        );
        let records = self.operation.records().into_iter();
        Finding::err(text, records.chain(replaced.records.clone()))
    }

    /// Checks that the password was not valid during the whole login.
    fn check_refused(&self) -> Result<(), Finding> {
        let begin_ns = self.operation.invoke_ns;
        let standing = self.giving.iter().find(|change| {
            change.is_over_before(begin_ns)
                && self.others.iter().all(|other| {
                    other.is_over_before(change.invoke_ns) || other.invoke_ns > self.end_ns
                })
        });
        let Some(standing) = standing else {
            return Ok(());
        };
        let text = format!(
            "op{} was refused with the password that {} had set",
            self.operation.id, standing.name
        );
        let records = self.operation.records().into_iter();
        Finding::err(text, records.chain(standing.records.clone()))
    }
}
