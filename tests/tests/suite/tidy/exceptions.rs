//! Accepted violations of the rules, each with its reason.

use super::Finding;

pub(super) struct Exception {
    pub rule: &'static str,
    pub path: &'static str,
    /// A part of the message.
    pub what: &'static str,
    pub reason: &'static str,
}

pub(super) const EXCEPTIONS: &[Exception] = &[
    Exception {
        rule: "madsim stays in the seams",
        path: "core/src/probe.rs",
        what: "madsim",
        reason: "probes are compiled only into the simulator",
    },
    Exception {
        rule: "madsim stays in the seams",
        path: "server/src/lib.rs",
        what: "madsim",
        reason: "a cluster with real threads and ports is left out of the simulator",
    },
    Exception {
        rule: "openraft stays in its module",
        path: "server/base/runtime/src/clock.rs",
        what: "openraft_rt",
        reason: "a trait can only be implemented where the type is defined",
    },
    Exception {
        rule: "core is pure",
        path: "core/src/hashed.rs",
        what: "HashMap",
        reason: "used for lookups only, never iterated, with a hasher that has no random seed",
    },
    Exception {
        rule: "simulated code is deterministic",
        path: "server/cluster/auth/src/jwt.rs",
        what: "std::fs",
        reason: "keys are the operator's files, outside the data directory, read once at start",
    },
    Exception {
        rule: "simulated code is deterministic",
        path: "server/member/src/start/root_password.rs",
        what: "std::fs",
        reason: "the password is the operator's file, outside the data directory, read once at start",
    },
    Exception {
        rule: "dependencies are used",
        path: "server/base/crypto/Cargo.toml",
        what: "rcgen",
        reason: "it only selects a feature",
    },
    Exception {
        rule: "dependencies are used",
        path: "server/cluster/auth/Cargo.toml",
        what: "byteorder",
        reason: "it only selects features",
    },
    Exception {
        rule: "dependencies are used",
        path: "server/Cargo.toml",
        what: "ppv-lite86",
        reason: "it only selects features",
    },
    Exception {
        rule: "dependencies are used",
        path: "server/base/tls/Cargo.toml",
        what: "rustls-webpki",
        reason: "its library is called webpki",
    },
];

impl Exception {
    pub(super) fn accepts(&self, finding: &Finding) -> bool {
        self.rule == finding.rule
            && self.path == finding.path
            && finding.message.contains(self.what)
    }

    /// The violation that consists of the exception itself.
    pub(super) fn objection(&self) -> Finding {
        let what = self.what;
        Finding {
            path: self.path.to_owned(),
            line: 0,
            message: format!(
                "the exception for {what:?} matches nothing or has no reason: remove it"
            ),
            rule: self.rule,
        }
    }
}
