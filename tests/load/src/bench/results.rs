//! Measured values by row, round and server.

use std::collections::BTreeMap;

/// A measured quantity: a title with the unit.
pub(super) type Metric = &'static str;

pub(super) const OPERATIONS: Metric = "ops/s";
pub(super) const PUTS: Metric = "puts";
pub(super) const P50: Metric = "p50 µs";
pub(super) const P99: Metric = "p99 µs";
pub(super) const CPU: Metric = "CPU µs/op";
pub(super) const CPU_TOTAL: Metric = "CPU s";
pub(super) const LOST_EVENTS: Metric = "clients that lost an event";
pub(super) const LOST_SESSIONS: Metric = "lost sessions";
pub(super) const FAILED: Metric = "failed requests";
pub(super) const WRITTEN: Metric = "written B/op";
pub(super) const RESIDENT: Metric = "RSS MB";
pub(super) const LOADED_KEYS: Metric = "load, keys/s";
pub(super) const LOAD_CPU: Metric = "load, CPU s";
pub(super) const LOAD_WRITTEN: Metric = "load, written MB";
pub(super) const DISK: Metric = "disk used MB";
pub(super) const RESTART: Metric = "restart to first read, s";
pub(super) const RESIDENT_AFTER_RESTART: Metric = "RSS after restart MB";
pub(super) const QUIET_P99: Metric = "quiet p99 µs";
pub(super) const DISTURBED_P99: Metric = "disturbed p99 µs";
pub(super) const DISTURBED_OVER_QUIET: Metric = "disturbed/quiet";
pub(super) const DISTURBED_MAX: Metric = "disturbed max µs";
pub(super) const DURATION: Metric = "duration s";
pub(super) const P50_BEFORE: Metric = "p50 before µs";
pub(super) const EVENT_P50: Metric = "event p50 µs";
pub(super) const EVENT_P99: Metric = "event p99 µs";
pub(super) const EVENT_AFTER_PUT: Metric = "event p50 minus put p50 µs";
pub(super) const BYTES_EACH: Metric = "RSS bytes each";
pub(super) const PEAK_GROWTH: Metric = "peak RSS growth MB";
pub(super) const BEFORE: Metric = "RSS before MB";
pub(super) const PEAK: Metric = "peak RSS MB";
pub(super) const SETTLED: Metric = "RSS after/before";
pub(super) const THREADS: Metric = "peak of threads";
pub(super) const FILES: Metric = "peak of open files";
pub(super) const EXCESS: Metric = "largest share of a bound on threads, files or memory";
pub(super) const FAILED_PROBES: Metric = "failed probes";
pub(super) const NEXT_WRITE: Metric = "time to next write s";
pub(super) const ELECTIONS: Metric = "elections";
pub(super) const GRANTS: Metric = "grants/s";
pub(super) const RENEWALS: Metric = "keep-alives/s";
pub(super) const EARLY: Metric = "leases that end early";
pub(super) const LATE: Metric = "latest end after the promised one, s";
pub(super) const ANONYMOUS: Metric = "anonymous memory MB";
pub(super) const ANONYMOUS_AFTER_RESTART: Metric = "anonymous memory after restart MB";
pub(super) const WRITTEN_TOTAL: Metric = "written MB";
pub(super) const DISK_PEAK: Metric = "peak of disk used MB";
pub(super) const LIST: Metric = "paged list, MB/s";
pub(super) const LIST_AGAIN: Metric = "the same list again, MB/s";
pub(super) const SNAPSHOT: Metric = "snapshot s";
pub(super) const NEW_MEMBER: Metric = "new member, s";

/// The numbers that `go-load -work=service` prints, in its order.
pub(super) const CONDITIONS: [Metric; 6] = [
    FAILED,
    "longest gap of writes, s",
    "longest delay of an event, s",
    LOST_SESSIONS,
    "leader changes",
    "writes/s",
];

/// Values of one row for one server in one round.
pub(super) type Sample = Vec<(Metric, f64)>;

/// Values by [`Side`]; empty if a server was not measured.
pub(super) type Round = [Sample; 2];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Quorate,
    Peer,
}

/// The table that a row belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Section {
    Steady,
    Million,
    History,
    Large,
    Largest,
    Meanwhile,
    Crowd,
    Failover,
    Dns,
    Attack,
    Turns,
    Conditions,
}

/// A row of a table with the values of all rounds.
pub(super) struct Row {
    pub(super) section: Section,
    pub(super) title: String,
    rounds: BTreeMap<usize, Round>,
}

/// All rows, in the order of their first measurement.
#[derive(Default)]
pub(super) struct Results {
    pub(super) rows: Vec<Row>,
    /// Errors and other remarks, without duplicates.
    pub(super) notes: Vec<String>,
    /// Share of the machine's cores that other processes used during each measurement.
    pub(super) others: Vec<f64>,
}

impl Results {
    /// Returns the values of a row in one round.
    pub(super) fn round(&mut self, section: Section, title: &str, round: usize) -> &mut Round {
        let known = self.rows.iter().position(|row| row.title == title);
        let index = known.unwrap_or(self.rows.len());
        if known.is_none() {
            self.rows.push(Row {
                section,
                title: title.to_owned(),
                rounds: BTreeMap::new(),
            });
        }
        self.rows[index].rounds.entry(round).or_default()
    }

    pub(super) fn row(&self, title: &str) -> Option<&Row> {
        self.rows.iter().find(|row| row.title == title)
    }
}

impl Row {
    /// Returns median and range of a server's values.
    pub(super) fn spread(&self, metric: Metric, side: Side) -> Option<Spread> {
        let values = self.rounds.values();
        Spread::of(values.filter_map(|round| value(&round[side as usize], metric)))
    }

    /// Returns the metrics of the row, which are the same in all rounds.
    pub(super) fn metrics(&self) -> impl Iterator<Item = Metric> {
        let mut samples = self.rounds.values().flatten();
        let measured = samples.find(|sample| !sample.is_empty());
        measured.into_iter().flatten().map(|(metric, _)| *metric)
    }

    /// Returns median and range of the ratios Quorate/peer of all rounds.
    pub(super) fn ratio(&self, metric: Metric) -> Option<Spread> {
        Spread::of(self.rounds.values().filter_map(|[quorate, peer]| {
            let peer = value(peer, metric).filter(|value| *value > 0.0)?;
            Some(value(quorate, metric)? / peer)
        }))
    }
}

fn value(sample: &Sample, metric: Metric) -> Option<f64> {
    let found = sample.iter().find(|(name, _)| *name == metric);
    found.map(|(_, value)| *value)
}

/// Median and range of several values.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Spread {
    pub(super) median: f64,
    pub(super) min: f64,
    pub(super) max: f64,
}

impl Spread {
    /// Returns `None` if there are no values.
    pub(super) fn of(values: impl IntoIterator<Item = f64>) -> Option<Self> {
        let mut values: Vec<f64> = values.into_iter().collect();
        values.sort_by(f64::total_cmp);
        let (min, max) = (*values.first()?, *values.last()?);
        let upper = values[values.len() / 2];
        let lower = values[(values.len() - 1) / 2];
        Some(Self {
            median: (lower + upper) / 2.0,
            min,
            max,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ratio_is_the_median_of_the_ratios_of_all_rounds() {
        let mut results = Results::default();
        let values = [(10.0, 10.0), (20.0, 5.0), (40.0, 20.0)];
        for (number, (quorate, peer)) in values.into_iter().enumerate() {
            let round = results.round(Section::Steady, "put", number);
            *round = [quorate, peer].map(|value| vec![(OPERATIONS, value)]);
        }
        let row = results.row("put").expect("a row");
        let ratio = row.ratio(OPERATIONS).expect("a ratio");
        assert_eq!((ratio.min, ratio.median, ratio.max), (1.0, 2.0, 4.0));
        let quorate = row.spread(OPERATIONS, Side::Quorate);
        assert_eq!(quorate.map(|spread| spread.median), Some(20.0));
        assert_eq!(row.ratio(P99), None);
    }

    #[test]
    fn median_of_two_values_is_their_mean() {
        let median = Spread::of([3.0, 1.0]).map(|spread| spread.median);
        assert_eq!(median, Some(2.0));
        assert_eq!(Spread::of([]), None);
    }
}
