//! The measurement of one server in one round.

use std::{path::PathBuf, thread, time::Duration};

use super::{
    Options,
    cluster::{Cluster, Program},
    results::{Metric, Results, Section},
};
use crate::{Load, LoadError, Outcome, Target, Usage, Workload, run};

const LOADING_CLIENTS: usize = 16;

/// Time for most of the background work after a load to finish.
pub(super) const SETTLE: Duration = Duration::from_secs(2);

/// What a measurement needs, and its results.
pub(super) struct Trial<'a> {
    pub(super) options: &'a Options,
    pub(super) program: &'a Program,
    /// Title of the cell.
    pub(super) title: &'a str,
    pub(super) round: usize,
    /// A directory for the cluster. It does not exist yet.
    pub(super) directory: PathBuf,
    pub(super) results: &'a mut Results,
}

impl Trial<'_> {
    /// Starts a cluster with empty data directories.
    pub(super) fn start(&self, members: usize) -> Result<Cluster, LoadError> {
        Cluster::start(self.program, self.directory.clone(), members)
    }

    /// Starts a single member that may open at most this number of files.
    pub(super) fn start_with_files(&self, files: u64) -> Result<Cluster, LoadError> {
        let program = Program {
            files_max: Some(files),
            ..self.program.clone()
        };
        Cluster::start(&program, self.directory.clone(), 1)
    }

    /// Returns the load with the duration from the command line.
    pub(super) fn timed(&self, load: Load) -> Load {
        Load {
            seconds: self.options.seconds,
            warmup: self.options.warmup,
            ..load
        }
    }

    /// Records the errors of a load and the share of the machine that other processes used.
    pub(super) fn check(&mut self, title: &str, outcome: &Outcome) {
        self.note_others(&outcome.usage);
        for recorder in [&outcome.quiet, &outcome.disturbed] {
            if let Some(error) = &recorder.first_error {
                self.note(title, &format!("{} errors: {error}", recorder.errors));
            }
        }
    }

    /// Records the share of the machine that other processes used.
    pub(super) fn note_others(&mut self, usage: &Usage) {
        let cores = thread::available_parallelism().map_or(1, |cores| cores.get());
        let share = usage.other_cpu_s / (usage.seconds.max(1e-9) * cores as f64);
        self.results.others.push(share);
    }

    /// Adds the values of a row.
    pub(super) fn add(&mut self, section: Section, title: &str, sample: &[(Metric, f64)]) {
        let values = sample.iter();
        let values = values.map(|(metric, value)| format!("{metric} {value:.1}"));
        let values = values.collect::<Vec<_>>().join(", ");
        let (round, program) = (self.round, self.program);
        eprintln!("{title}, round {}, {}: {values}", round + 1, program.name);
        self.results.round(section, title, round)[program.side as usize] = sample.to_vec();
    }

    /// Adds a remark below the tables.
    pub(super) fn note(&mut self, title: &str, what: &str) {
        let note = format!("{title}, {}: {what}", self.program.name);
        eprintln!("{note}");
        if !self.results.notes.contains(&note) {
            self.results.notes.push(note);
        }
    }
}

/// Writes this many keys once.
pub(super) fn load_keys(target: &Target, keys: u64) -> Result<Outcome, LoadError> {
    let load = Load {
        keys,
        ..Load::new(Workload::Load, LOADING_CLIENTS)
    };
    run(target, &load)
}

pub(super) fn megabytes(bytes: u64) -> f64 {
    bytes as f64 / 1e6
}
