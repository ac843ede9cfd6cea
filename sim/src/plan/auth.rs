//! Users, roles and tokens of a run, and the operator's changes to them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Fault, Plan, Span, Stream, Target, TimedFault, mix};

/// Maximum number of roles.
const ROLES_MAX: u64 = 4;

/// Number of the user `root`, which may do everything.
pub const ROOT: u64 = 0;

/// Number of the role `root`, which allows everything.
const ROOT_ROLE: u64 = 0;

/// The users and tokens of a run. The `change-auth` steps of the schedule create the users and
/// define their rights. Clients act as one of these users, or without a user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Auth {
    /// Number of users besides `root` that clients may act as. The first one is `u1`.
    pub users: u64,
    /// Whether tokens are signed (JSON web tokens).
    pub signed_tokens: bool,
    /// Lifetime of a signed token, and of a simple token that is not used, in seconds.
    pub token_ttl_s: u64,
    /// How often, in percent, a client acts as `root`.
    pub root_percent: u64,
    /// How often, in percent, a client acts without a user.
    pub nobody_percent: u64,
}

/// A change of users or roles that the operator requests. Users and roles are numbers: user 0 is
/// `root`, 3 is `u3`; role 0 is `root`, 3 is `r3`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum AuthStep {
    /// Enable authentication.
    Enable,
    /// Disable authentication.
    Disable,
    /// Add a user.
    AddUser {
        /// The user.
        user: u64,
    },
    /// Delete a user.
    DeleteUser {
        /// The user.
        user: u64,
    },
    /// Give a user a new password.
    ChangePassword {
        /// The user.
        user: u64,
    },
    /// Grant a role to a user.
    GrantRole {
        /// The user.
        user: u64,
        /// The role.
        role: u64,
    },
    /// Revoke a role from a user.
    RevokeRole {
        /// The user.
        user: u64,
        /// The role.
        role: u64,
    },
    /// Add a role.
    AddRole {
        /// The role.
        role: u64,
    },
    /// Delete a role.
    DeleteRole {
        /// The role.
        role: u64,
    },
    /// Grant a permission to a role.
    GrantPermission {
        /// The role.
        role: u64,
        /// The kind of access.
        access: Access,
        /// Numbers of the first and the last key. If these are all keys of the clients, the
        /// permission covers all keys.
        keys: Span,
    },
    /// Revoke a permission from a role.
    RevokePermission {
        /// The role.
        role: u64,
        /// The keys of the permission.
        keys: Span,
    },
}

/// The access that a permission allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Access {
    /// Reads and watches.
    Read,
    /// Puts and deletes.
    Write,
    /// Both.
    ReadWrite,
}

impl AuthStep {
    /// Returns what is wrong with the step. `root` must keep its role: nobody else could continue.
    pub(super) fn problem(&self) -> Option<&'static str> {
        match self {
            Self::DeleteUser { user: ROOT } => Some("deletes `root`"),
            Self::RevokeRole { user: ROOT, role } if *role == ROOT_ROLE => {
                Some("revokes the rights of `root`")
            }
            Self::AddRole { role: ROOT_ROLE } | Self::DeleteRole { role: ROOT_ROLE } => {
                Some("adds or deletes the role `root`")
            }
            Self::GrantPermission { keys, .. } | Self::RevokePermission { keys, .. }
                if keys.min() > keys.max() =>
            {
                Some("has a range of keys that ends before it begins")
            }
            _ => None,
        }
    }
}

impl Plan {
    /// Adds authentication to some plans, with the steps of the operator. `lags` is set if one
    /// member is out of touch for long, and learns of changes only from a snapshot.
    pub(super) fn add_auth(&mut self, lags: bool) {
        let mut stream = self.stream("auth");
        if !stream.chance(if lags { 90 } else { 45 }) {
            return;
        }
        let auth = Auth {
            users: stream.between(2, 5),
            // A lagging member misses log entries that end tokens. This matters only for simple
            // tokens.
            signed_tokens: stream.chance(28) && !lags,
            token_ttl_s: match stream.pick(&[3, 20, 300]) {
                3 if lags => 20,
                ttl_s => ttl_s,
            },
            root_percent: stream.pick(&[10, 20, 40]),
            nobody_percent: stream.pick(&[0, 10]),
        };
        self.add_users(stream, auth, lags);
    }

    /// Adds authentication to half of the plans with procedures. Tokens outlive a restore.
    pub(super) fn add_auth_for_lifecycle(&mut self) {
        let mut stream = self.stream("auth");
        if stream.chance(50) {
            let auth = Auth {
                users: stream.between(1, 3),
                signed_tokens: stream.chance(50),
                token_ttl_s: stream.pick(&[20, 300, 300]),
                root_percent: stream.pick(&[20, 40]),
                nobody_percent: stream.pick(&[0, 20]),
            };
            self.add_users(stream, auth, true);
        }
    }

    fn add_users(&mut self, stream: Stream, auth: Auth, asks_leader: bool) {
        let mut operator = Operator {
            stream,
            members: self.cluster.members,
            asks_leader,
            last_key: self.workload.keys - 1,
            users: auth.users,
            roles: BTreeMap::new(),
            granted: BTreeMap::new(),
            enabled: false,
            steps: Vec::new(),
        };
        operator.set_up();
        operator.change_until(self.schedule.run_ms);
        self.schedule.faults.extend(operator.steps);
        self.auth = Some(auth);
    }
}

/// Generates the operator's steps, and tracks their effects if all requests succeed.
struct Operator {
    stream: Stream,
    members: u64,
    /// Send all requests to the leader: a member that is out of touch would delay the next steps.
    asks_leader: bool,
    last_key: u64,
    users: u64,
    /// Permissions of each role.
    roles: BTreeMap<u64, Vec<Span>>,
    /// Roles of each user.
    granted: BTreeMap<u64, Vec<u64>>,
    enabled: bool,
    steps: Vec<TimedFault>,
}

impl Operator {
    fn ask(&mut self, at_ms: u64, step: AuthStep) {
        let (roles, granted) = (&mut self.roles, &mut self.granted);
        match step {
            AuthStep::Enable => self.enabled = true,
            AuthStep::Disable => self.enabled = false,
            AuthStep::AddUser { user } => _ = granted.insert(user, Vec::new()),
            AuthStep::DeleteUser { user } => _ = granted.remove(&user),
            AuthStep::ChangePassword { .. } => {}
            AuthStep::GrantRole { user, role } => granted.entry(user).or_default().push(role),
            AuthStep::RevokeRole { user, role } => {
                let has = granted.entry(user).or_default();
                has.retain(|has| *has != role);
            }
            AuthStep::AddRole { role } => _ = roles.insert(role, Vec::new()),
            AuthStep::DeleteRole { role } => {
                roles.remove(&role);
                let all = granted.values_mut();
                all.for_each(|has| has.retain(|has| *has != role));
            }
            AuthStep::GrantPermission { role, keys, .. } => {
                roles.entry(role).or_default().push(keys);
            }
            AuthStep::RevokePermission { role, keys } => {
                let has = roles.entry(role).or_default();
                has.retain(|has| *has != keys);
            }
        }
        let target = match self.asks_leader {
            true => Target::Leader,
            false => mix::target(&mut self.stream, self.members),
        };
        let fault = Fault::ChangeAuth { target, step };
        self.steps.push(fault.at(at_ms));
    }

    /// Creates `root`, all users, and some roles with permissions.
    fn set_up(&mut self) {
        let (user, role) = (ROOT, ROOT_ROLE);
        let mut steps = vec![
            AuthStep::AddUser { user },
            AuthStep::GrantRole { user, role },
        ];
        let roles = self.stream.between(2, ROLES_MAX);
        for role in 1..=roles {
            steps.push(AuthStep::AddRole { role });
            for _ in 0..self.stream.between(1, 3) {
                steps.push(self.permission(role));
            }
        }
        for user in 1..=self.users {
            steps.push(AuthStep::AddUser { user });
            let first = self.stream.between(1, roles);
            for role in first..=(first + self.stream.between(0, 1)).min(roles) {
                steps.push(AuthStep::GrantRole { user, role });
            }
        }
        // The operator repeats its requests until the members have formed a cluster.
        for (step, number) in steps.into_iter().zip(0..) {
            self.ask(300 + 2 * number, step);
        }
    }

    /// Enables authentication, and changes users and roles until the end of the run.
    fn change_until(&mut self, run_ms: u64) {
        let mut at_ms = self.stream.between(1_600, 4_000);
        let gap_ms = self.stream.magnitude(150, 1_500);
        let mut step = AuthStep::Enable;
        while at_ms < run_ms {
            self.ask(at_ms, step);
            at_ms += self.stream.between(gap_ms / 2, gap_ms * 2);
            step = self.next();
        }
    }

    fn next(&mut self) -> AuthStep {
        if !self.enabled && self.stream.chance(40) {
            return AuthStep::Enable;
        }
        let (user, role) = (self.stream.between(1, self.users), self.role());
        let granted = self.granted.get(&user).cloned();
        let permissions = self.roles.get(&role).cloned();
        match (
            self.stream.weighted(&[1, 3, 2, 4, 4, 1, 5, 5]),
            granted,
            permissions,
        ) {
            (0, ..) => AuthStep::Disable,
            (1, ..) => AuthStep::ChangePassword {
                user: self.stream.pick(&[user, user, user, ROOT]),
            },
            (2, Some(_), _) => AuthStep::DeleteUser { user },
            (2 | 3, None, _) => AuthStep::AddUser { user },
            (4, Some(has), _) if !has.is_empty() => {
                let role = self.stream.pick(&has);
                AuthStep::RevokeRole { user, role }
            }
            (3 | 4, ..) => AuthStep::GrantRole { user, role },
            (5, _, Some(_)) => AuthStep::DeleteRole { role },
            (5 | 6, _, None) => AuthStep::AddRole { role },
            (7, _, Some(has)) if !has.is_empty() => {
                let keys = self.stream.pick(&has);
                AuthStep::RevokePermission { role, keys }
            }
            _ => self.permission(role),
        }
    }

    /// Returns a role, usually one that exists.
    fn role(&mut self) -> u64 {
        let there: Vec<u64> = self.roles.keys().copied().collect();
        if there.is_empty() || self.stream.chance(15) {
            return self.stream.between(1, ROLES_MAX);
        }
        self.stream.pick(&there)
    }

    /// Returns a permission, usually for many keys: requests that are always refused test little.
    fn permission(&mut self, role: u64) -> AuthStep {
        use Access::{Read, ReadWrite, Write};
        let last = self.last_key;
        let some = self.stream.between(0, last);
        let keys = match self.stream.between(0, 4) {
            0 => Span(0, last),
            1 => Span(0, some),
            2 => Span(some, last),
            3 => Span(some, self.stream.between(some, last)),
            _ => Span(some, some),
        };
        let access = self.stream.pick(&[Read, Write, ReadWrite, ReadWrite]);
        AuthStep::GrantPermission { role, access, keys }
    }
}
