//! Plans of one focus with faults of others, so that kinds of faults meet which no focus has together.

use clap::ValueEnum as _;

use super::{BackupMistake, Fault, Focus, Plan, Stream, TimedFault, generate::WARM_UP_MS};

/// Share of the lenders from which a plan borrows, in percent.
const LENDER_PERCENT: u64 = 65;

/// Share of the plans that get backups, whatever their focus, in percent.
const BACKUPS_PERCENT: u64 = 25;

/// A plan borrows at most this many faults of one kind.
const SAME_KIND_MAX: usize = 2;

/// A borrowed fault that would last as long as its clients work lasts at most this long, in milliseconds.
const LASTING_MS_MAX: u64 = 6_000;

impl Plan {
    /// Adds faults from the plans that other focuses have for this seed, as far as this plan stays valid.
    pub(super) fn borrow_faults(&mut self) {
        let stream = &mut self.stream("borrowed");
        self.schedule.expect.clear();
        if self.backups.is_none() && !self.has_procedures() && stream.chance(BACKUPS_PERCENT) {
            self.add_backups();
            self.schedule.faults.sort_by_key(|timed| timed.at_ms);
        }
        for &focus in Focus::value_variants() {
            if !focus.row().lends || !stream.chance(LENDER_PERCENT) {
                continue;
            }
            for timed in Self::of_focus(self.seed, focus).schedule.faults {
                if let Some(fault) = self.adapted(timed.fault, stream) {
                    let latest_ms = self.schedule.run_ms.saturating_sub(fault.lasts_ms());
                    self.try_to_add(
                        fault.at(stream.between(WARM_UP_MS, latest_ms.max(WARM_UP_MS))),
                    );
                }
            }
        }
    }

    /// Returns a fault of another plan as it suits this one; `None` if this plan has no use for it.
    fn adapted(&self, mut fault: Fault, stream: &mut Stream) -> Option<Fault> {
        match &mut fault {
            // The time of a failover cannot be judged among other faults.
            Fault::Kill { checked, .. } | Fault::SlowLeader { checked, .. } => *checked = false,
            Fault::Throttle { for_ms, .. }
            | Fault::StallFiles { for_ms, .. }
            | Fault::NoNewConnections { for_ms } => *for_ms = stream.magnitude(100, LASTING_MS_MAX),
            // This needs the spare members of its own plan.
            Fault::ChangeMember { .. } => return None,
            // A member that was removed cannot learn of newer backups.
            Fault::MisleadBackups {
                mistake: BackupMistake::OwnDisks,
            } => return None,
            _ => {}
        }
        let faults = self.schedule.faults.iter();
        let same_kind = faults.filter(|it| it.fault.kind() == fault.kind());
        (same_kind.count() < SAME_KIND_MAX).then_some(fault)
    }

    fn try_to_add(&mut self, timed: TimedFault) {
        let place = (self.schedule.faults).partition_point(|it| it.at_ms <= timed.at_ms);
        self.schedule.faults.insert(place, timed);
        if self.check().is_err() {
            self.schedule.faults.remove(place);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::ValueEnum as _;

    use crate::plan::{Focus, Plan};

    #[test]
    fn most_kinds_of_faults_meet_in_default_plans() {
        let (mut kinds, mut pairs) = (BTreeSet::new(), BTreeSet::new());
        let kinds_of = |seed, focus| -> BTreeSet<&str> {
            let faults = Plan::generate(seed, focus).schedule.faults;
            faults.iter().map(|it| it.fault.kind()).collect()
        };
        for &focus in Focus::value_variants() {
            kinds.extend((0..200).flat_map(|seed| kinds_of(seed, focus)));
        }
        for together in (0..3_000).map(|seed| kinds_of(seed, Focus::Everything)) {
            for &one in &together {
                pairs.extend(together.range(..one).map(|other| (one, *other)));
            }
        }
        let percent = 100 * pairs.len() / (kinds.len() * (kinds.len() - 1) / 2);
        assert!(percent >= 75, "{percent} % of the pairs of {kinds:?}");
    }
}
