//! Renders the results as Markdown.

use std::{fmt::Write as _, thread};

use super::{
    Options,
    results::{
        CONDITIONS, CPU, DISTURBED_MAX, DISTURBED_P99, DURATION, Metric, OPERATIONS, P50, P99,
        QUIET_P99, RESIDENT, Results, Row, Section, Side, Spread, WRITTEN,
    },
    targets,
};

/// The content of a cell without a value.
const NOTHING: &str = "–";

/// Returns all tables that have rows, followed by the notes.
pub(super) fn render(options: &Options, results: &Results) -> String {
    let table = Table {
        names: ["Quorate".to_owned(), options.peer_name()],
        results,
        no_value: options.peer.as_ref().map_or("no peer", |_| NOTHING),
    };
    let keys = format!("{} keys of 16 and 256 bytes", grouped(options.keys as f64));
    let rate = grouped(options.rate);
    let latency = format!("Latency at {rate} requests per second while …");
    let speed = [OPERATIONS, P50, P99];
    let cost = [CPU, WRITTEN, RESIDENT];
    let delays = [QUIET_P99, DISTURBED_P99, DISTURBED_MAX, DURATION];
    let mut out = head(options, results);
    out += &table.wide("Speed", Section::Steady, &speed);
    out += &table.wide("Server resources", Section::Steady, &cost);
    out += &table.by_metric(&keys, Section::Million);
    out += &table.by_metric("Old versions", Section::History);
    let large = format!("{} MB in large values", grouped(options.megabytes as f64));
    out += &table.by_metric(&large, Section::Large);
    out += &table.by_metric("The largest load of Kubernetes", Section::Largest);
    out += &table.wide(&latency, Section::Meanwhile, &delays);
    out += &table.by_metric("Many clients and large responses", Section::Crowd);
    out += &table.by_metric("Failover with three members", Section::Failover);
    out += &table.by_metric("100 puts per second beside busy writers", Section::Turns);
    out += &table.conditions();
    let names = ["Quorate", "peer"].map(str::to_owned);
    out += &Table { names, ..table }
        .by_metric("Service discovery with 10,000 instances", Section::Dns);
    let titles = [
        "attack",
        "p99 before, ms",
        "p99 during, ms",
        "during, × peer",
        "memory before, MB",
        "peak, MB",
        "after, MB",
        "threads",
        "open files",
        "verdict",
    ];
    out += &markdown(
        "Attacks",
        &titles.map(str::to_owned),
        targets::attacks(results),
    );
    if options.peer.is_some() && options.has_targets() {
        let titles = ["target", "required", "measured", "reached", ""].map(str::to_owned);
        out += &markdown("Targets", &titles, targets::judged(results));
    }
    for note in &results.notes {
        let _ = writeln!(out, "* {note}");
    }
    out
}

fn head(options: &Options, results: &Results) -> String {
    let cores = thread::available_parallelism().map_or(1, |cores| cores.get());
    let mut out = format!(
        "{} rounds, {} s per cell after {} s of warm-up, {cores} cores.",
        options.rounds, options.seconds, options.warmup
    );
    if let Some(others) = Spread::of(results.others.iter().copied()) {
        let shares = [others.median, others.min, others.max];
        let [median, min, max] = shares.map(|share| (share * 100.0).round());
        let _ = write!(
            out,
            " Other processes used {median} % of the machine during the measurements ({min}–{max} %)."
        );
    }
    out += " Values are medians over the rounds (min–max); × is the median ratio Quorate/peer.\n";
    if options.peer.is_none() {
        let _ = writeln!(out, "\nskipped: no peer: {}", options.no_peer);
    }
    out
}

struct Table<'a> {
    names: [String; 2],
    results: &'a Results,
    /// The text of a cell without a value of the peer.
    no_value: &'a str,
}

impl Table<'_> {
    fn rows(&self, section: Section) -> impl Iterator<Item = &Row> {
        let rows = self.results.rows.iter();
        rows.filter(move |row| row.section == section)
    }

    /// Returns a table with a line for each row of the section and three columns for each metric:
    /// both servers and their ratio.
    fn wide(&self, heading: &str, section: Section, metrics: &[Metric]) -> String {
        let mut titles = vec![String::new()];
        for metric in metrics {
            let [quorate, peer] = self.names.each_ref().map(|name| format!("{name} {metric}"));
            titles.extend([quorate, peer, "×".to_owned()]);
        }
        let lines = self.rows(section).map(|row| {
            let cells = metrics.iter();
            let cells = cells.flat_map(|metric| self.cells(row, metric));
            [row.title.clone()].into_iter().chain(cells).collect()
        });
        markdown(heading, &titles, lines.collect())
    }

    /// Returns a table with a line for each of the conditions. Each cell has the values of both servers.
    fn conditions(&self) -> String {
        let titles = [""].into_iter().chain(CONDITIONS).map(str::to_owned);
        let lines = self.rows(Section::Conditions).map(|row| {
            let cells = CONDITIONS.map(|metric| self.cells(row, metric)[..2].join(" / "));
            let cells = cells.map(|it| it.replace(".00", ""));
            [row.title.clone()].into_iter().chain(cells).collect()
        });
        let heading = format!("Conditions: {}", self.names.join(" / "));
        markdown(&heading, &titles.collect::<Vec<_>>(), lines.collect())
    }

    /// Returns a table with a line for each metric of each row.
    fn by_metric(&self, heading: &str, section: Section) -> String {
        let lines = self.rows(section).flat_map(|row| {
            row.metrics().map(move |metric| {
                let what = match section {
                    Section::Million => metric.to_owned(),
                    _ => format!("{}: {metric}", row.title),
                };
                [what].into_iter().chain(self.cells(row, metric)).collect()
            })
        });
        let [quorate, peer] = self.names.clone();
        let titles = [String::new(), quorate, peer, "×".to_owned()];
        markdown(heading, &titles, lines.collect())
    }

    /// Returns Quorate's value, the peer's value and their ratio.
    fn cells(&self, row: &Row, metric: Metric) -> [String; 3] {
        let text = |spread: Option<Spread>, missing: &str| match spread {
            Some(spread) => with_range(spread),
            None => missing.to_owned(),
        };
        let ratio = row.ratio(metric);
        [
            text(row.spread(metric, Side::Quorate), NOTHING),
            text(row.spread(metric, Side::Peer), self.no_value),
            ratio.map_or(NOTHING.to_owned(), |ratio| format!("{:.2}", ratio.median)),
        ]
    }
}

/// Returns a table with a heading, or nothing if there are no lines.
fn markdown(heading: &str, titles: &[String], lines: Vec<Vec<String>>) -> String {
    if lines.is_empty() {
        return String::new();
    }
    let mut out = format!("\n### {heading}\n\n| {} |\n", titles.join(" | "));
    let _ = writeln!(out, "|---|{}", "--:|".repeat(titles.len() - 1));
    for line in lines {
        let _ = writeln!(out, "| {} |", line.join(" | "));
    }
    out.push('\n');
    out
}

fn with_range(spread: Spread) -> String {
    let [median, min, max] = [spread.median, spread.min, spread.max].map(number);
    match spread.min < spread.max {
        true => format!("{median} ({min}–{max})"),
        false => median,
    }
}

/// Formats a number with three significant digits, or as an integer if it has more.
fn number(value: f64) -> String {
    match value.abs() {
        size if size < 10.0 => format!("{value:.2}"),
        size if size < 100.0 => format!("{value:.1}"),
        _ => grouped(value),
    }
}

/// Formats an integer with commas between thousands.
pub(super) fn grouped(value: f64) -> String {
    let digits = format!("{value:.0}");
    let mut out = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_numbers_with_three_digits_and_commas() {
        let texts = [0.123, 12.34, 123.4, 1_234_567.0].map(number);
        assert_eq!(texts, ["0.12", "12.3", "123", "1,234,567"]);
    }
}
