//! When the plan has disturbed the cluster. A slow or silent member is excused only in these times.

use crate::history::{History, Incident, What};

/// How long the effects of a fault may last after its end: the time to connect again, to elect a leader,
/// and to work through the entries that have waited.
const ECHO_NS: u64 = 6_000_000_000;

/// Periods in nanoseconds, including their echo.
pub(super) struct Troubles(Vec<(u64, u64)>);

impl Troubles {
    pub(super) fn of(history: &History) -> Self {
        let mut periods: Vec<(u64, u64)> = Vec::new();
        // The faults that have not ended, with their positions in `periods`.
        let mut open: Vec<(&Incident, usize)> = Vec::new();
        for record in history.records() {
            let over_ns = record.at_ns + ECHO_NS;
            match &record.what {
                What::Fault(incident) if incident.is_cause() => {
                    // Faults of the same kind may overlap, but a restart ends all faults of a process.
                    let ends_all = matches!(incident, Incident::Process { .. });
                    let ended = open.extract_if(.., |(begin, _)| incident.ends(begin));
                    for (_, period) in ended.take(if ends_all { usize::MAX } else { 1 }) {
                        periods[period].1 = over_ns;
                    }
                    let lasts = incident.lasts();
                    open.extend(lasts.then_some((incident, periods.len())));
                    periods.push((record.at_ns, if lasts { u64::MAX } else { over_ns }));
                }
                What::Started { .. } | What::Members { .. } => {
                    periods.push((record.at_ns, over_ns))
                }
                _ => {}
            }
        }
        Self(periods)
    }

    /// Whether the plan disturbs the cluster at any time between `from_ns` and `to_ns`.
    pub(super) fn overlap(&self, from_ns: u64, to_ns: u64) -> bool {
        let mut periods = self.0.iter();
        periods.any(|period| period.0 <= to_ns && from_ns <= period.1)
    }
}
