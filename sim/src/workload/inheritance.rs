//! The users, passwords and tokens that a lineage takes over from the previous one.

use quorate_core::{
    View,
    auth::{AuthRequest, Credential},
};

use super::users::{Passwords, Token, Users, password};
use crate::{history::What, recorder::Recorder};

/// Maximum number of tokens of the previous lineage that are tried at each member.
const TOKENS_MAX: usize = 4;

impl Users {
    /// Returns the users of a lineage that begins with this state, and records them.
    pub fn inherited(&self, state: &View, recorder: &Recorder) -> Self {
        let before = self.passwords();
        let mut passwords = Passwords::default();
        passwords.count = before.count;
        let inherit = |change| recorder.push(What::Inherits(change));
        for (role, content) in state.role_contents() {
            inherit(AuthRequest::RoleAdd { name: role.into() });
            for permission in content.permissions {
                let role = role.into();
                inherit(AuthRequest::RoleGrantPermission { role, permission });
            }
        }
        for (user, content) in state.user_contents() {
            let candidates = before.ever.get(user).map_or(&[][..], Vec::as_slice);
            let number = find_password(&content.credential, candidates);
            passwords.add(user, number);
            inherit(AuthRequest::UserAdd {
                name: user.into(),
                credential: Credential::PasswordHash(password(number)),
            });
            for role in content.roles {
                let user = user.into();
                inherit(AuthRequest::UserGrantRole { user, role });
            }
        }
        if state.auth_enabled() {
            inherit(AuthRequest::Enable);
        }
        // No token may survive that is older than the password. Simple ones are made by log entries, so
        // they can survive only if the log does, as with `--force-new-cluster`.
        let may_survive = self.signs_tokens() || state.applied_index() > 0;
        let invalid = before.issued.iter().rev().filter(|(user, count, _)| {
            let now = passwords.ever.get(user).and_then(|all| all.last());
            !may_survive || now.is_some_and(|number| number > count)
        });
        let invalid = invalid.take(TOKENS_MAX).map(|(.., token)| token.clone());
        passwords.invalid = invalid.collect();
        self.with(passwords)
    }

    /// Notes that a login has returned a token.
    pub(super) fn issued(&self, user: String, token: Token) {
        let passwords = &mut *self.passwords();
        passwords.issued.push((user, passwords.count, token));
    }

    /// The tokens of the previous lineage that must be refused.
    pub(super) fn invalid_tokens(&self) -> Vec<Token> {
        self.passwords().invalid.clone()
    }
}

/// Returns the number of the password that has this hash.
fn find_password(credential: &Credential, candidates: &[u64]) -> u64 {
    let is_right = |number: &&u64| match credential {
        Credential::PasswordHash(hash) => bcrypt::verify(password(**number), hash).unwrap_or(false),
        Credential::NoPassword => false,
    };
    let found = candidates.iter().rev().find(is_right);
    *found.expect("a restored user has a password that the operator has set")
}
