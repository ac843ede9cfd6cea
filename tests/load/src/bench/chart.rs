//! Selects the results for the chart: throughput of puts and reads by number of clients.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    path::Path,
    thread,
};

use super::{
    Options,
    results::{OPERATIONS, Results, Side},
    suite::{Cell, Suite},
    svg::{self, Chart, Group, Panel},
};
use crate::LoadError;

/// The workloads in the chart, and the titles of their panels.
const SHOWN: [(Suite, &str); 2] = [
    (Suite::Put, "Puts per second"),
    (Suite::Range, "Linearizable reads per second"),
];

/// Fails if these cells give no chart or the file cannot be written, so that this is known before
/// a long run. Leaves the file as it is.
pub(super) fn check(path: &Path, cells: &[Cell]) -> Result<(), LoadError> {
    let mut shapes = cells.iter().filter_map(|cell| cell.shape);
    if !shapes.any(|shape| SHOWN.iter().any(|(suite, _)| *suite == shape.suite)) {
        let text = "--chart needs the workload `put` or `range`";
        return Err(LoadError(text.to_owned()));
    }
    let writable = match File::create_new(path) {
        Ok(_) => fs::remove_file(path),
        Err(_) => File::options()
            .append(true)
            .create(true)
            .open(path)
            .map(drop),
    };
    writable.map_err(LoadError::system(format!("write {}", path.display())))
}

/// Writes the chart of a run. Keeps an earlier chart if there is nothing to show.
pub(super) fn write(
    path: &Path,
    options: &Options,
    cells: &[Cell],
    results: &Results,
) -> Result<(), LoadError> {
    let panels = panels(cells, results);
    if panels.is_empty() {
        return Err(LoadError("no put or read was measured".to_owned()));
    }
    let programs = options.programs(&[]).into_iter();
    let chart = Chart {
        names: programs.map(|program| program.name).collect(),
        caption: caption(options),
        panels,
    };
    let written = fs::write(path, svg::render(&chart));
    written.map_err(LoadError::system(format!("write {}", path.display())))
}

fn caption(options: &Options) -> String {
    let cores = thread::available_parallelism().map_or(1, |cores| cores.get());
    let rounds = counted(options.rounds, "round");
    let cores = counted(cores, "core");
    let tls = if options.tls { ", with TLS" } else { "" };
    format!("Median and range of {rounds}. Servers and clients share {cores}{tls}.")
}

/// Returns a panel for each size of the cluster and each workload that has results.
fn panels(cells: &[Cell], results: &Results) -> Vec<Panel> {
    let mut panels = BTreeMap::<_, BTreeMap<_, _>>::new();
    for cell in cells {
        if let Some(shape) = cell.shape
            && let Some(shown) = SHOWN.iter().position(|(suite, _)| *suite == shape.suite)
            && let Some(row) = results.row(&cell.title)
        {
            let group = Group {
                label: counted(shape.clients, "client"),
                bars: [Side::Quorate, Side::Peer].map(|side| row.spread(OPERATIONS, side)),
            };
            let groups = panels.entry((shape.members, shown)).or_default();
            groups.insert(shape.clients, group);
        }
    }
    let panels = panels.into_iter().map(|((members, shown), groups)| Panel {
        title: format!("{}, {}", SHOWN[shown].1, counted(members, "member")),
        groups: groups.into_values().collect(),
    });
    panels.collect()
}

fn counted(count: usize, noun: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{plural}")
}

#[cfg(test)]
mod tests {
    use std::{env, process};

    use super::*;
    use crate::bench::{process::Scratch, results::Section};

    #[test]
    fn panels_have_the_measured_puts_and_reads_in_order() {
        let runs = [
            (Suite::Range, 3),
            (Suite::Cas, 1),
            (Suite::Put, 3),
            (Suite::Put, 1),
        ];
        let cells = runs.map(|(suite, members)| suite.cells(members, &[64, 1, 16]));
        let cells: Vec<_> = cells.into_iter().flatten().collect();
        let mut results = Results::default();
        for cell in cells.iter().filter(|cell| !cell.title.contains("16")) {
            results.round(Section::Steady, &cell.title, 0)[0] = vec![(OPERATIONS, 7.0)];
        }
        let panels = panels(&cells, &results);
        let titles: Vec<_> = panels.iter().map(|panel| &panel.title).collect();
        let expected = [
            "Puts per second, 1 member",
            "Puts per second, 3 members",
            "Linearizable reads per second, 3 members",
        ];
        assert_eq!(titles, expected);
        let groups = &panels[0].groups;
        let labels: Vec<_> = groups.iter().map(|group| &group.label).collect();
        assert_eq!(labels, ["1 client", "64 clients"]);
        let medians = groups[0].bars.map(|bar| bar.map(|spread| spread.median));
        assert_eq!(medians, [Some(7.0), None]);
    }

    #[test]
    fn check_finds_mistakes_and_changes_no_file() {
        let directory = env::temp_dir().join(format!("quorate-chart-{}", process::id()));
        let scratch = Scratch::create(directory).expect("a directory");
        let path = scratch.0.join("chart.svg");
        let puts = Suite::Put.cells(1, &[]);
        assert!(check(&path, &Suite::Cas.cells(1, &[])).is_err());
        assert!(check(&scratch.0.join("missing/chart.svg"), &puts).is_err());
        assert!(check(&scratch.0, &puts).is_err());
        check(&path, &puts).expect("a new file");
        assert!(!path.exists());
        fs::write(&path, "earlier").expect("it is written");
        check(&path, &puts).expect("an existing file");
        assert_eq!(fs::read_to_string(&path).expect("it exists"), "earlier");
    }
}
