//! Requests of operators: alarms, quotas, compactions, leader transfers and changes of users.

use std::{
    future::Future,
    sync::{self, Arc},
    time::Duration,
};

use madsim::{
    runtime::Handle,
    time::{TimeHandle, sleep},
};
use quorate_core::auth::AuthRequest;
use quorate_node::Node;
use tokio::sync::Mutex;

use super::Setup;
use crate::{
    cluster::Cluster,
    history::{Incident, Outcome, Request},
    plan::{AlarmName, AuthStep, Target},
    recorder::Recorder,
    workload::Session,
};

/// How long a leader transfer may take before the fault counts as over.
const TRANSFER_TIME: Duration = Duration::from_millis(200);

/// Pause before a failed attempt to disarm an alarm is repeated.
const DISARM_RETRY: Duration = Duration::from_millis(200);

/// Pauses before members are asked for their hashes after a compaction: immediately, after they
/// have removed old versions, and after some have restarted.
const HASH_PAUSES: [Duration; 3] = [
    Duration::ZERO,
    Duration::from_millis(500),
    Duration::from_secs(5),
];

/// How long, in addition to two election timeouts, a member may continue with a request whose
/// client has given up.
pub(super) const LATE_ALARM: Duration = Duration::from_secs(6);

/// Asks a member for the hash of all keys. Locks the operator for this call only.
async fn hash(member: u64, revision: i64, operator: &Mutex<Session>) {
    let mut operator = operator.lock().await;
    operator.go_to(member);
    operator.execute(Request::HashKv(revision)).await;
}

#[derive(Clone)]
pub(super) struct Operations {
    cluster: Arc<Cluster>,
    recorder: Recorder,
    election: Duration,
    patience: Duration,
    left_alarms: Arc<sync::Mutex<Vec<u64>>>,
}

impl Operations {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            cluster: setup.cluster.clone(),
            recorder: setup.recorder.clone(),
            election: setup.election,
            patience: setup.patience,
            left_alarms: setup.left_alarms.clone(),
        }
    }

    /// Raises an alarm, and disarms it after `time`. A request without an answer may still raise
    /// the alarm later, so the alarm is disarmed once more when this is impossible.
    pub(super) async fn alarm(
        &self,
        target: Target,
        alarm: AlarmName,
        time: Duration,
        operator: &Mutex<Session>,
    ) {
        let number = self.cluster.resolve(target);
        let Some(server) = self.cluster.member(number).server() else {
            return;
        };
        let (member_id, member) = (server.member_id(), number);
        self.recorder.fault(Incident::AlarmRaised { alarm, member });
        let raised = {
            let mut operator = operator.lock().await;
            operator.go_to(number);
            operator.alarm(true, alarm, member_id.get()).await
        };
        sleep(time).await;
        self.disarm(alarm, member_id.get(), operator).await;
        if matches!(raised, Err(Outcome::Unknown(_))) {
            sleep(LATE_ALARM + 2 * self.election).await;
            self.disarm(alarm, member_id.get(), operator).await;
        }
        self.recorder
            .fault(Incident::AlarmDisarmed { alarm, member });
    }

    /// Asks one member after the other to disarm the alarm, until one succeeds or the run should be
    /// over.
    pub(super) async fn disarm(&self, alarm: AlarmName, member_id: u64, operator: &Mutex<Session>) {
        while TimeHandle::current().elapsed() < self.patience {
            let mut operator = operator.lock().await;
            if operator.alarm(false, alarm, member_id).await.is_ok() {
                return;
            }
            operator.go_on();
            drop(operator);
            sleep(DISARM_RETRY).await;
        }
        if alarm == AlarmName::NoSpace {
            self.left_alarms().push(member_id);
        }
    }

    /// Tries again to disarm the NOSPACE alarms that [`Self::disarm`] has given up on. A survivor of a lost majority
    /// keeps such an alarm.
    pub(super) async fn disarm_left(&self, operator: &Mutex<Session>) {
        let left = std::mem::take(&mut *self.left_alarms());
        for member_id in left {
            let mut operator = operator.lock().await;
            if operator
                .alarm(false, AlarmName::NoSpace, member_id)
                .await
                .is_err()
            {
                operator.go_on();
                self.left_alarms().push(member_id);
            }
        }
    }

    fn left_alarms(&self) -> sync::MutexGuard<'_, Vec<u64>> {
        self.left_alarms.lock().expect("lock is not poisoned")
    }

    pub(super) async fn transfer_leader(&self, to: Target) {
        let to = self.cluster.resolve(to);
        let Some(from) = self.cluster.leader() else {
            return;
        };
        let Some(heir) = self.cluster.member(to).server() else {
            return;
        };
        let heir = heir.member_id();
        self.ask(from, Incident::HandOver { from, to }, async move |server| {
            let _ = server.move_leader(heir).await;
        });
        sleep(TRANSFER_TIME).await;
    }

    pub(super) fn defragment(&self, target: Target) {
        let number = self.cluster.resolve(target);
        let text = format!("n{number} is asked to defragment");
        self.ask(number, Incident::Note(text), async move |server| {
            let _ = server.defragment().await;
        });
    }

    /// Adds a role, or removes the one that the fault with the previous number may have added.
    pub(super) async fn change_roles(&self, fault: u64, target: Target, operator: &Mutex<Session>) {
        let at = self.cluster.resolve(target);
        let (adds, name) = (fault.is_multiple_of(2), format!("role-{}", fault / 2));
        let what = if adds { "added" } else { "removed" };
        self.recorder.note(format!("{name} is {what} at n{at}"));
        let mut operator = operator.lock().await;
        operator.go_to(at);
        let change = match adds {
            true => AuthRequest::RoleAdd { name },
            false => AuthRequest::RoleDelete { name },
        };
        operator.execute(Request::Auth(change)).await;
    }

    pub(super) async fn set_quota(
        &self,
        prefix: String,
        bytes: Option<u64>,
        operator: &Mutex<Session>,
    ) {
        self.recorder.note(match bytes {
            Some(bytes) => format!("the quota of {prefix} is set to {bytes} bytes"),
            None => format!("the quota of {prefix} is deleted"),
        });
        operator.lock().await.set_quota(prefix, bytes).await;
    }

    /// Lets the operator change users or roles.
    pub(super) async fn change_auth(
        &self,
        target: Target,
        step: &AuthStep,
        operator: &Mutex<Session>,
    ) {
        let at = self.cluster.resolve(target);
        let mut operator = operator.lock().await;
        operator.go_to(at);
        operator.administer(step).await;
    }

    /// Compacts all but the newest `keep` revisions, and asks all members for their hashes before
    /// and after.
    pub(super) async fn compact(&self, keep: u64, operator: &Arc<Mutex<Session>>) {
        let keep = i64::try_from(keep).unwrap_or(i64::MAX);
        let recorder = operator.lock().await.recorder().clone();
        let revision = recorder.revision().saturating_sub(keep);
        if revision <= recorder.inherited_revision() {
            return;
        }
        let leader = self.cluster.resolve(Target::Leader);
        hash(leader, revision, operator).await;
        {
            let mut operator = operator.lock().await;
            operator.go_to(leader);
            operator.execute(Request::Compact(revision)).await;
        }
        // Members that are down or cut off answer late or never, so the schedule does not wait for
        // them.
        let (members, operator) = (self.cluster.len(), operator.clone());
        drop(madsim::task::spawn(async move {
            for pause in HASH_PAUSES {
                sleep(pause).await;
                for member in 1..=members {
                    hash(member, revision, &operator).await;
                }
            }
        }));
    }

    /// Runs `what` with a member's server, if it is running, and does not wait for the end.
    fn ask<F>(&self, number: u64, incident: Incident, what: impl FnOnce(Arc<Node>) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let member = self.cluster.member(number);
        let Some(server) = member.server() else {
            return;
        };
        self.recorder.fault(incident);
        // Look the node up again: a handle from before a restart cannot spawn on the restarted
        // node.
        let node = Handle::current().get_node(member.node());
        let node = node.expect("nodes of members are never removed");
        drop(node.spawn(what(server)));
    }
}
