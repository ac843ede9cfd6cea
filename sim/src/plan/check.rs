//! Checks of plans, both written by hand and generated. A run that cannot be carried out, or that
//! no correct cluster could survive, would prove nothing.

use std::collections::BTreeSet;

use super::{CPU_PERIOD_MS, Fault, MemberStep, Plan, Point, SEED_MAX, Target, TimedFault};

/// Why a plan is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(pub(super) String);

impl Plan {
    /// Checks that the values are consistent, and that all faults are over when the clients stop.
    pub fn check(&self) -> Result<(), Invalid> {
        let wrong = self.wrong_number().or_else(|| self.wrong_members());
        if let Some(reason) = wrong.or_else(|| self.wrong_programs().or(self.wrong_generations())) {
            return Err(Invalid(reason.into()));
        }
        if let Some(name) = self
            .reaches
            .as_ref()
            .filter(|it| Point::named(it).is_none())
        {
            return Err(Invalid(format!("`{name}` is not a probe point")));
        }
        let mut spans = vec![
            ("cluster.link_us", self.cluster.link_us),
            ("cluster.fsync_us", self.cluster.fsync_us),
            ("workload.value_bytes", self.workload.value_bytes),
            ("workload.think_us", self.workload.think_us),
            ("workload.lease_ttl_s", self.workload.lease_ttl_s),
        ];
        if let Some(large) = self.workload.large {
            spans.push(("workload.large.value_bytes", large.value_bytes));
            spans.push(("workload.large.gap_ms", large.gap_ms));
        }
        if let Some(gap_ms) = self.workload.greedy_gap_ms {
            spans.push(("workload.greedy_gap_ms", gap_ms));
        }
        if let Some(gap_ms) = self.sharing.flood_gap_ms {
            spans.push(("sharing.flood_gap_ms", gap_ms));
        }
        if let Some((name, _)) = spans.iter().find(|(_, span)| span.min() > span.max()) {
            return Err(Invalid(format!("{name} ends before it begins")));
        }
        for expected in &self.schedule.expect {
            if let Some(reason) = self.wrong_expectation(expected) {
                let at_ms = expected.at_ms;
                return Err(Invalid(format!("the expectation at {at_ms} ms {reason}")));
            }
        }
        let recovery_ms = self.recovery_ms();
        if (1..=recovery_ms).contains(&self.schedule.calm_ms) {
            return Err(Invalid(format!(
                "schedule.calm_ms must be above {recovery_ms}, because the core has that long to recover; or set it to 0"
            )));
        }
        for timed in &self.schedule.faults {
            if let Some(reason) = self.wrong_fault(timed) {
                let (kind, at_ms) = (timed.fault.kind(), timed.at_ms);
                return Err(Invalid(format!("the {kind} at {at_ms} ms {reason}")));
            }
        }
        Ok(())
    }

    fn wrong_number(&self) -> Option<&'static str> {
        let (cluster, workload, schedule) = (&self.cluster, &self.workload, &self.schedule);
        let operations = workload.weights.as_array();
        if self.seed > SEED_MAX {
            Some("seed is above 9223372036854775807")
        } else if cluster.members == 0 || cluster.nodes() > 7 {
            Some("cluster.members is not within 1..7")
        } else if cluster.clock_ppm.len() as u64 != cluster.nodes() {
            Some("cluster.clock_ppm does not have one rate for each member")
        } else if cluster.clock_ppm.iter().any(|ppm| *ppm <= -1_000_000) {
            Some("cluster.clock_ppm has a clock that does not run")
        } else if cluster.heartbeat_ms == 0 {
            Some("cluster.heartbeat_ms is 0")
        } else if cluster.election_ms < 5 * cluster.heartbeat_ms {
            Some("cluster.election_ms is below five times cluster.heartbeat_ms")
        } else if workload.keys == 0 {
            Some("workload.keys is 0")
        } else if workload.bursts.is_some_and(|it| it.operations == 0) {
            Some("workload.bursts.operations is below 1")
        } else if workload.bursts.is_some_and(|it| it.fault_percent > 100) {
            Some("workload.bursts.fault_percent is above 100")
        } else if workload.timeout_ms == 0 {
            Some("workload.timeout_ms is 0")
        } else if operations.iter().all(|weight| *weight == 0) {
            Some("workload.weights are all 0")
        } else if workload.lease_ttl_s.min() == 0 {
            Some("workload.lease_ttl_s begins at 0")
        } else if let Some(auth) = &self.auth
            && (auth.users == 0 || auth.token_ttl_s == 0)
        {
            Some("auth.users or auth.token_ttl_s is 0")
        } else if let Some(auth) = &self.auth
            && auth.root_percent + auth.nobody_percent > 100
        {
            Some("auth.root_percent and auth.nobody_percent are more than 100 together")
        } else if self.knobs.retention_ms == Some(0) {
            Some("knobs.retention_ms is 0")
        } else if self.sharing.window_writes == Some(0) {
            Some("sharing.window_writes is 0")
        } else if self.sharing.flood_gap_ms.is_some() && self.sharing.window_writes.is_none() {
            Some("sharing.flood_gap_ms needs sharing.window_writes")
        } else if self.lasting.is_some() && (self.auth.is_some() || self.has_procedures()) {
            Some("[lasting] cannot be combined with [auth] or `operate`")
        } else if self.lasting.is_some_and(|it| it.bulk.keys == 0) {
            Some("lasting.bulk.keys is 0")
        } else if self.surroundings.send_buffer_bytes == Some(0) {
            Some("surroundings.send_buffer_bytes is 0")
        } else if self.surroundings.throttled_ms >= CPU_PERIOD_MS {
            Some("surroundings.throttled_ms leaves no time of the 100 ms")
        } else if schedule.run_ms.max(schedule.calm_ms) > 86_400_000 {
            Some("schedule.run_ms or schedule.calm_ms is longer than a day")
        } else if schedule.quiet_ms == 0 {
            Some("schedule.quiet_ms is 0")
        } else if !schedule.faults.is_sorted_by_key(|timed| timed.at_ms) {
            Some("schedule.faults are not sorted by time")
        } else {
            None
        }
    }

    /// Checks that a majority keeps its data and can go on.
    fn wrong_members(&self) -> Option<&'static str> {
        let members = self.cluster.members;
        let lost: Vec<u64> = self.schedule.lost.iter().map(|loss| loss.member).collect();
        let faults = self.schedule.faults.iter().map(|timed| &timed.fault);
        let damages = faults.filter(|fault| fault.is_damage());
        let damaged: BTreeSet<u64> = damages.flat_map(Fault::named_members).collect();
        if lost.len() as u64 > minority(members) {
            Some("schedule.lost is more than a minority of the members")
        } else if self.cluster.spares > 0 && lost.len() + damaged.len() > 0 {
            Some("cluster.spares and damaged members are not supported together")
        } else if self.has_procedures() && !lost.is_empty() {
            Some("schedule.lost cannot be combined with `operate`")
        } else if self.needs_remedies()
            && (lost.len() + damaged.len() > 0 || self.cluster.release.is_some())
        {
            Some(
                "damage, flip-hash and set-back cannot be combined with other losses or with cluster.release",
            )
        } else if self.cluster.release.is_some()
            && (self.cluster.spares > 0 || self.has_procedures())
        {
            Some("cluster.release cannot be combined with spares or `operate`")
        } else if self.cluster.auto_join
            && (members < 3 || self.cluster.spares > 0 || !lost.is_empty() || self.has_procedures())
        {
            Some("cluster.auto_join needs three members, and no spares, schedule.lost or `operate`")
        } else if !lost.is_sorted_by(|one, next| one < next)
            || !lost.iter().all(|member| (1..=members).contains(member))
        {
            Some("schedule.lost does not name members of the cluster, each once, in order")
        } else if damaged.len() as u64 > minority(members) {
            Some(
                "harm-value-files, lose-value-file, bit-rot, wipe-disk and old-copy hit more than a minority of the members",
            )
        } else {
            None
        }
    }

    /// Whether each value is on two members, unless it rots.
    fn keeps_all_copies(&self) -> bool {
        let (cluster, schedule) = (&self.cluster, &self.schedule);
        let has_damage = schedule.faults.iter().any(|timed| timed.fault.is_damage());
        let has_damage = has_damage || self.needs_remedies();
        cluster.members >= 3 && cluster.spares == 0 && schedule.lost.is_empty() && !has_damage
    }

    fn wrong_fault(&self, timed: &TimedFault) -> Option<&'static str> {
        let (fault, faults, members) = (&timed.fault, &self.schedule.faults, self.cluster.nodes());
        let mut named = fault.named_members();
        named.sort_unstable();
        if timed.over_ms() > self.schedule.run_ms {
            Some(
                "is not over when the clients stop, so the cluster need not recover; shorten it, or raise schedule.run_ms",
            )
        } else if fault.is_damage() && named.is_empty() {
            Some("does not name its member by number")
        } else if named.iter().any(|member| !(1..=members).contains(member)) {
            Some("names a member that the cluster does not have")
        } else if matches!(fault, Fault::Ring { .. }) && !named.into_iter().eq(1..=members) {
            Some("does not contain each member once")
        } else if let Fault::ChangeMember { target, change } = fault
            && matches!(change, MemberStep::Add | MemberStep::AddLearner)
            && !matches!(target, Target::Member(member) if *member > self.cluster.members)
        {
            Some("does not name a spare member")
        } else if let Fault::ReplaceMember { by, .. } = fault
            && *by <= self.cluster.members
        {
            Some("does not name a spare member")
        } else if matches!(fault, Fault::RotValues { .. } | Fault::DamageLog { .. })
            && !self.keeps_all_copies()
        {
            Some("needs three members, none of which is replaced, lost or damaged otherwise")
        } else if matches!(fault, Fault::Throttle { kbit_per_s: 0, .. }) {
            Some("has no bandwidth; use `isolate` for that")
        } else if matches!(fault, Fault::Install { .. }) && self.cluster.release.is_none() {
            Some("needs cluster.release")
        } else if matches!(
            fault,
            Fault::LoseVolume { .. } | Fault::HideVolumes { .. } | Fault::RunCopies { .. }
        ) && !self.cluster.auto_join
        {
            Some("needs cluster.auto_join")
        } else if self.cluster.auto_join && !fault.suits_procedures() {
            Some("cannot be combined with cluster.auto_join")
        } else if !self.steps().all(|step| fault.suits_step(step)) {
            Some("cannot be combined with `operate`")
        } else if let Fault::Node { node, fault, .. } = fault {
            self.wrong_node_fault(node, *fault)
        } else if let Fault::Operate { step } = fault {
            step.problem()
        } else if let Fault::ChangeAuth { step, .. } = fault {
            match self.auth {
                Some(_) => step.problem(),
                None => Some("changes users, but there is no [auth]"),
            }
        } else if let Some(while_old) = timed.old_copy_ms()
            // An old copy can be detected only if the other members can be asked.
            && faults.iter().filter(|other| other.disturbs_in(while_old)).count() > 1
        {
            Some("is disturbed by another fault")
        } else {
            None
        }
    }
}

/// Maximum number of members that a cluster can do without.
pub(super) fn minority(members: u64) -> u64 {
    members.saturating_sub(1) / 2
}

#[cfg(test)]
mod tests {
    use crate::plan::{Focus, Plan};

    #[test]
    fn rejects_invalid_plans_with_the_reason() {
        let mut plan = Plan::generate(1, Focus::Crashes);
        plan.schedule.run_ms = 10_000;
        plan.schedule.faults.clear();
        let sound = plan.to_string();
        let sound = sound.replace("faults = [\n]", "faults = []\nlost = []");
        assert_eq!(sound.parse(), Ok(plan));
        for case in include_str!("invalid.txt").split("\n\n") {
            let (reason, wrong) = case.split_once('\n').unwrap();
            let (field, _) = wrong.split_once('=').unwrap();
            let lines = sound.lines();
            let lines = lines.map(|line| if line.starts_with(field) { wrong } else { line });
            let text = lines.collect::<Vec<_>>().join("\n");
            let error = text.parse::<Plan>().expect_err(reason).to_string();
            assert!(error.contains(reason), "{error}");
        }
    }
}
