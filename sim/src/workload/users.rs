//! Users, passwords and tokens of the clients.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use madsim::time::TimeHandle;

use crate::plan::{Auth, Plan, ROOT, Stream};

/// Pause after a failed login.
const LOGIN_PAUSE: Duration = Duration::from_millis(300);

/// Maximum number of former tokens that a client keeps.
const PAST_TOKENS_MAX: usize = 8;

/// The users of a run and their passwords. All clones share the passwords.
#[derive(Clone)]
pub struct Users {
    plan: Option<Auth>,
    seed: u64,
    keys: u64,
    passwords: Arc<Mutex<Passwords>>,
}

#[derive(Default)]
pub(super) struct Passwords {
    /// Number of passwords that were created.
    pub(super) count: u64,
    /// All passwords that were created for each user.
    pub(super) ever: BTreeMap<String, Vec<u64>>,
    /// All tokens so far, each with its user and with `count` at that time.
    pub(super) issued: Vec<(String, u64, Token)>,
    /// Tokens of the previous lineage that must be refused.
    pub(super) invalid: Vec<Token>,
    /// The passwords that each user may have: the last acknowledged one, newer ones with an unknown
    /// outcome, and older ones that may still take effect.
    of: BTreeMap<String, Vec<Password>>,
}

struct Password {
    number: u64,
    /// The outcome of a request for this password is unknown, so it may take effect at any time.
    may_come_late: bool,
}

impl Passwords {
    /// Notes that `user` may have this password.
    pub(super) fn add(&mut self, user: &str, number: u64) {
        self.ever.entry(user.to_owned()).or_default().push(number);
        self.of.entry(user.to_owned()).or_default().push(Password {
            number,
            may_come_late: false,
        });
    }
}

impl Users {
    /// Returns the users of `plan`.
    pub fn of(plan: &Plan) -> Self {
        Self {
            plan: plan.auth.clone(),
            seed: plan.seed,
            keys: plan.workload.keys,
            passwords: Arc::default(),
        }
    }

    /// Chooses the user of a client. Some clients have none.
    pub(super) fn choose(&self, client: u64) -> Login {
        let user = self.plan.as_ref().and_then(|plan| {
            let mut stream = Stream::new(self.seed, &format!("user/c{client}"));
            let percent = stream.between(0, 99);
            if percent < plan.root_percent {
                Some(user_name(ROOT))
            } else if percent < plan.root_percent + plan.nobody_percent {
                None
            } else {
                Some(user_name(stream.between(1, plan.users)))
            }
        });
        self.login(user)
    }

    /// Returns the login of `root`, if the plan has users.
    pub(super) fn root(&self) -> Login {
        self.login(self.plan.as_ref().map(|_| user_name(ROOT)))
    }

    fn login(&self, user: Option<String>) -> Login {
        Login {
            users: self.clone(),
            user,
            token: None,
            past: VecDeque::new(),
            wanted: false,
            tries: 0,
            refused: 0,
            not_before: Duration::ZERO,
        }
    }

    /// Creates a new, unique password for `user`.
    pub(super) fn next_password(&self, user: &str) -> u64 {
        let passwords = &mut *self.passwords();
        passwords.count += 1;
        passwords.add(user, passwords.count);
        passwords.count
    }

    /// Returns the same users with other passwords.
    pub(super) fn with(&self, passwords: Passwords) -> Self {
        Self {
            passwords: Arc::new(Mutex::new(passwords)),
            ..self.clone()
        }
    }

    /// Whether tokens are signed.
    pub(super) fn signs_tokens(&self) -> bool {
        self.plan.as_ref().is_some_and(|plan| plan.signed_tokens)
    }

    /// Notes that `user` got this password. Removes older ones that can no longer take effect.
    pub(super) fn has_password(&self, user: &str, password: u64) {
        if let Some(of) = self.passwords().of.get_mut(user) {
            of.retain(|other| other.number >= password || other.may_come_late);
        }
    }

    /// Notes that this password of `user` may take effect at any time.
    pub(super) fn may_get_password(&self, user: &str, password: u64) {
        if let Some(of) = self.passwords().of.get_mut(user) {
            let asked = of.iter_mut().filter(|other| other.number == password);
            asked.for_each(|asked| asked.may_come_late = true);
        }
    }

    /// Notes that `user` does not get this password.
    pub(super) fn has_not_password(&self, user: &str, password: u64) {
        if let Some(of) = self.passwords().of.get_mut(user) {
            of.retain(|other| other.number != password);
        }
    }

    /// Returns the number of keys that clients share.
    pub(super) fn keys(&self) -> u64 {
        self.keys
    }

    pub(super) fn passwords(&self) -> MutexGuard<'_, Passwords> {
        self.passwords
            .lock()
            .expect("no thread panics while it holds this lock")
    }
}

/// A token, and the number of the operation that returned it.
#[derive(Clone)]
pub(super) struct Token {
    pub(super) login: u64,
    pub(super) text: String,
}

/// The user of one client, with its current and former tokens.
pub(super) struct Login {
    users: Users,
    user: Option<String>,
    token: Option<Token>,
    /// Former tokens, the newest last.
    past: VecDeque<Token>,
    /// A request was refused because of its token, so the client must log in.
    wanted: bool,
    tries: u64,
    /// Number of consecutive logins with a wrong password.
    refused: u64,
    not_before: Duration,
}

impl Login {
    pub(super) fn users(&self) -> &Users {
        &self.users
    }

    pub(super) fn token(&self) -> Option<&str> {
        self.token.as_ref().map(|token| token.text.as_str())
    }

    /// Replaces the token, and returns the previous one.
    pub(super) fn bring(&mut self, token: Option<Token>) -> Option<Token> {
        std::mem::replace(&mut self.token, token)
    }

    /// Returns the former tokens.
    pub(super) fn past(&self) -> impl Iterator<Item = Token> {
        self.past.iter().cloned()
    }

    /// Notes that a new token is needed.
    pub(super) fn want(&mut self) {
        self.wanted = true;
    }

    /// Returns a user and a password if the client should log in now. Successive attempts use the
    /// possible passwords in turn, starting with the newest one.
    pub(super) fn due(&mut self) -> Option<(String, u64)> {
        if !self.wanted || TimeHandle::current().elapsed() < self.not_before {
            return None;
        }
        let user = self.user.clone()?;
        let passwords = self.users.passwords();
        let known = passwords.of.get(&user).filter(|known| !known.is_empty())?;
        let newest_first = known.len() - 1 - (self.tries as usize) % known.len();
        let password = known[newest_first].number;
        drop(passwords);
        self.tries += 1;
        Some((user, password))
    }

    /// Notes a successful login. `token` is `None` if authentication is disabled.
    pub(super) fn settle(&mut self, token: Option<Token>) {
        let before = self.bring(token);
        self.past.extend(before);
        if self.past.len() > PAST_TOKENS_MAX {
            self.past.pop_front();
        }
        self.wanted = false;
        self.tries = 0;
        self.refused = 0;
    }

    /// Notes a failed login. `refused` is true if the password was wrong.
    pub(super) fn fail(&mut self, refused: bool) {
        self.refused = if refused { self.refused + 1 } else { 0 };
        self.not_before = TimeHandle::current().elapsed() + LOGIN_PAUSE;
    }

    /// Whether the client cannot log in: it has no user, or every possible password was refused.
    pub(super) fn cannot_log_in(&self) -> bool {
        let passwords = self.users.passwords();
        let known = self.user.as_ref().and_then(|user| passwords.of.get(user));
        known.is_none_or(|known| self.refused >= known.len() as u64)
    }
}

pub(super) fn user_name(user: u64) -> String {
    name("u", user)
}

pub(super) fn role_name(role: u64) -> String {
    name("r", role)
}

fn name(prefix: &str, number: u64) -> String {
    match number {
        ROOT => "root".into(),
        number => format!("{prefix}{number}"),
    }
}

/// Returns the text of a password.
pub(super) fn password(number: u64) -> String {
    format!("password-{number}")
}
