//! Measures what the official Go client sees in difficult surroundings: far apart, short of CPU, on small disks, and
//! with faults that last. `ci/conditions` runs this in namespaces of its own.

mod limits;
mod network;
mod rows;
mod scene;

use std::{
    io::{self, BufRead as _, BufReader},
    path::Path,
    process::Command,
};

use self::{
    rows::{ROWS, Row},
    scene::Scene,
};
use super::{
    process::launch,
    results::{CONDITIONS, Section},
    suite::Cell,
    trial::Trial,
};
use crate::LoadError;

pub(super) fn cells() -> Vec<Cell> {
    let cell = |row: &'static Row| Cell {
        title: row.title.to_owned(),
        measure: Box::new(move |trial| measure(trial, row)),
        shape: None,
    };
    ROWS.iter().map(cell).collect()
}

fn measure(trial: &mut Trial<'_>, row: &Row) -> Result<(), LoadError> {
    let program = trial.options.go_load.as_ref();
    let program =
        program.ok_or_else(|| LoadError("give --go-load, or use ci/conditions".to_owned()))?;
    let mut scene = Scene::start(trial, row)?;
    row.before.iter().try_for_each(|step| scene.take(*step))?;
    let (output, writer) = io::pipe().map_err(LoadError::system("create a pipe"))?;
    let (watched, others) = scene.urls(row.watched);
    let _clients = launch(
        Command::new(program)
            .args(["-work=service", "-warmup=4s"])
            .args(row.load.split(' '))
            .arg(format!("-duration={}s", row.seconds))
            .args(watched.iter().map(|url| format!("-watch={url}")))
            .args(others)
            .stdout(writer),
    )?;
    let mut lines = BufReader::new(output).lines().map_while(Result::ok);
    let _warm = lines.next();
    row.during.iter().try_for_each(|step| scene.take(*step))?;
    let result = lines.next().unwrap_or_default();
    let numbers: Vec<f64> = result.split(' ').flat_map(str::parse).collect();
    if numbers.len() != CONDITIONS.len() {
        return Err(LoadError(
            "go-load has failed; its error is in the progress".to_owned(),
        ));
    }
    let sample: Vec<_> = CONDITIONS.into_iter().zip(numbers).collect();
    trial.add(Section::Conditions, row.title, &sample);
    Ok(())
}

/// Runs a program to its end. `words` are its name and its first arguments, separated by spaces.
fn execute(words: &str, paths: &[&Path]) -> Result<(), LoadError> {
    let (program, arguments) = words.split_once(' ').unwrap_or((words, ""));
    let mut command = Command::new(program);
    let output = command.args(arguments.split(' ')).args(paths).output();
    let output = output.map_err(LoadError::system(format!("start {program}")))?;
    match output.status.success() {
        true => Ok(()),
        false => Err(LoadError::ended(words, output.status, &output.stderr)),
    }
}
