//! Estimates whether a command takes long to apply.

use crate::{
    command::Command,
    kv::{KeyRange, LeaseId},
    limits::TXN_READ_KEYS_MAX,
    request::{Op, TxnRequest},
    view::View,
};

/// How many keys may still be visited.
struct Budget {
    /// `None` once it is exceeded.
    left: Option<usize>,
    /// Number of keys that count for a range that a transaction reads.
    read_max: usize,
}

impl Budget {
    fn spend(&mut self, keys: usize) {
        self.left = self.left.and_then(|left| left.checked_sub(keys));
    }

    fn is_spent(&self) -> bool {
        self.left.is_none()
    }
}

impl View {
    /// Whether applying a command could read or change more than `keys_max` keys, so that other
    /// commands and reads should not wait for it. Visits at most that many keys, and none for a
    /// put.
    ///
    /// The result of a command does not depend on this.
    pub fn is_expensive(&self, command: &Command, keys_max: usize) -> bool {
        self.weight(command, keys_max).is_none()
    }

    /// Returns how many keys a command could read or change; `None` if it
    /// [is expensive](Self::is_expensive).
    pub fn weight(&self, command: &Command, keys_max: usize) -> Option<usize> {
        // Larger ranges are read after the command was applied.
        let mut budget = Budget {
            left: Some(keys_max),
            read_max: TXN_READ_KEYS_MAX,
        };
        match command {
            Command::DeleteRange(request) => {
                self.weigh_range(&request.range, usize::MAX, &mut budget);
            }
            Command::Txn(request) | Command::BoundedTxn { request, .. } => {
                self.weigh_txn(request, &mut budget);
            }
            Command::LeaseRevoke { id } => self.weigh_lease(*id, &mut budget),
            Command::LeaseExpire { ids, .. } => {
                for id in ids {
                    self.weigh_lease(*id, &mut budget);
                }
            }
            Command::LeaseRenew { renewals } => budget.spend(renewals.len()),
            // Deleting a role changes every user that has it.
            Command::Auth(_) => budget.spend(self.auth.users_count()),
            Command::Put(_)
            | Command::Compact { .. }
            | Command::LeaseGrant { .. }
            | Command::LeaseRenewalsFlushed { .. }
            | Command::Alarm { .. }
            | Command::Authenticate { .. }
            | Command::Members(_)
            | Command::MemberAttributes(_)
            | Command::ClusterVersion { .. }
            | Command::Downgrade { .. }
            | Command::RequireRaise
            | Command::RaiseRevision { .. }
            | Command::Quota(_) => budget.spend(1),
        }
        budget.left.map(|left| keys_max - left)
    }

    /// Whether the ranges of a transaction have more than `keys_max` keys together. Visits at most
    /// that many keys.
    pub fn is_wide_txn(&self, request: &TxnRequest, keys_max: usize) -> bool {
        let mut budget = Budget {
            left: Some(keys_max),
            read_max: usize::MAX,
        };
        self.weigh_txn(request, &mut budget);
        budget.is_spent()
    }

    /// Counts the keys of a range, up to `most`.
    fn weigh_range(&self, range: &KeyRange, most: usize, budget: &mut Budget) {
        let keys = match (range, budget.left) {
            (KeyRange::Key(_), _) | (_, None) => 1,
            (_, Some(left)) => {
                let most = left.saturating_add(1).min(most);
                self.store.count_keys(range, most)
            }
        };
        budget.spend(keys);
    }

    fn weigh_lease(&self, id: LeaseId, budget: &mut Budget) {
        let keys = self.leases.get(id).map_or(0, |lease| lease.keys.len());
        budget.spend(1 + keys);
    }

    /// Counts both branches, because the compares are evaluated only when the transaction is
    /// applied.
    fn weigh_txn(&self, request: &TxnRequest, budget: &mut Budget) {
        for compare in &request.compares {
            self.weigh_range(&compare.range, usize::MAX, budget);
        }
        for op in request.success.iter().chain(&request.failure) {
            if budget.is_spent() {
                return;
            }
            match op {
                Op::Put(_) => budget.spend(1),
                Op::Range(request) => self.weigh_range(&request.range, budget.read_max, budget),
                Op::DeleteRange(request) => self.weigh_range(&request.range, usize::MAX, budget),
                Op::Txn(request) => self.weigh_txn(request, budget),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        StateMachine, Valid,
        auth::Author,
        command::Entry,
        request::{DeleteRangeRequest, PutRequest, RangeRequest},
    };

    fn range(start: &'static str, end: &'static str) -> KeyRange {
        KeyRange::Range {
            start: start.into(),
            end: end.into(),
        }
    }

    fn delete(range: KeyRange) -> DeleteRangeRequest {
        DeleteRangeRequest {
            range,
            prev_kv: false,
        }
    }

    /// A state with the keys `k0` to `k9`, of which `k0` to `k4` are attached to lease 1.
    fn ten_keys() -> StateMachine {
        let mut machine = StateMachine::new();
        let id = LeaseId::new(1).unwrap();
        let mut commands = vec![Command::LeaseGrant { id, ttl_s: 60 }];
        for number in 0..10 {
            let lease = (number < 5).then_some(id);
            let request = PutRequest {
                lease,
                ..PutRequest::new(format!("k{number}"), "v")
            };
            let request = Valid::<PutRequest>::check(request).unwrap();
            commands.push(Command::Put(request));
        }
        for (index, command) in (1..).zip(commands) {
            let applied = machine.apply(Entry {
                index,
                term: 1,
                time_ms: 0,
                author: Author::Anonymous,
                command,
            });
            assert!(applied.result.is_ok());
        }
        machine
    }

    #[test]
    fn counts_all_keys_that_a_command_could_touch() {
        let machine = ten_keys();
        let check = |command: Command, keys: usize| {
            assert!(!machine.is_expensive(&command, keys), "{command:?}");
            assert!(machine.is_expensive(&command, keys - 1), "{command:?}");
        };
        let deletion = |range| {
            let request = Valid::<DeleteRangeRequest>::check(delete(range)).unwrap();
            Command::DeleteRange(request)
        };
        check(deletion(KeyRange::Key("k3".into())), 1);
        check(deletion(range("k3", "k7")), 4);
        check(deletion(KeyRange::From("k0".into())), 10);

        let id = LeaseId::new(1).unwrap();
        check(Command::LeaseRevoke { id }, 6);
        check(
            Command::LeaseExpire {
                term: 1,
                ids: vec![id],
            },
            6,
        );

        // Both branches and nested transactions count.
        let nested = TxnRequest {
            success: vec![Op::DeleteRange(delete(range("k0", "k2")))],
            ..TxnRequest::default()
        };
        let txn = TxnRequest {
            success: vec![Op::Txn(nested)],
            failure: vec![
                Op::Range(RangeRequest::new(range("k2", "k9"))),
                Op::Put(PutRequest::new("k9", "v")),
            ],
            ..TxnRequest::default()
        };
        check(
            Command::Txn(Valid::<TxnRequest>::check(txn, 128).unwrap()),
            10,
        );
    }
}
