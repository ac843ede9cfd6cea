//! The test that is running: its files, and how to start it again.

use std::{
    env,
    path::{Path, PathBuf},
    process::Command,
    thread,
};

use crate::cli::{Result, quoted};

/// Has the arguments of `cargo sim` for a child process, as JSON.
const ARGUMENTS: &str = "QUORATE_SIM_ARGUMENTS";

/// The directory with the saved plans of all tests, in the user's package.
const SAVED_PLANS: &str = "simulation-plans";

#[derive(Clone)]
pub(in crate::cli) struct Test {
    /// `None` for the function `main` of a program.
    name: Option<String>,
    /// The name of its binary.
    target: String,
    /// Cargo's target directory.
    build: PathBuf,
}

impl Test {
    pub(super) fn current() -> Result<Self> {
        // Rust's test harness names each thread after its test.
        let name = thread::current().name().map(str::to_owned);
        let name =
            name.ok_or("call `run` on the thread of the test, not on one that it has started")?;
        let program = env::current_exe()?;
        let file = program.file_stem().unwrap_or_default().to_string_lossy();
        let build = program
            .ancestors()
            .find(|it| it.join("CACHEDIR.TAG").exists());
        let build = build.or(program.parent()).unwrap_or(&program);
        Ok(Self {
            name: Some(name).filter(|it| it != "main"),
            target: file
                .rsplit_once('-')
                .map_or(&*file, |(target, _hash)| target)
                .to_owned(),
            build: build
                .strip_prefix(env::current_dir()?)
                .unwrap_or(build)
                .to_owned(),
        })
    }

    /// Returns `None` unless this is a child process.
    pub(super) fn arguments_from_parent() -> Result<Option<Vec<String>>> {
        Ok(env::var(ARGUMENTS)
            .ok()
            .map(|it| serde_json::from_str(&it))
            .transpose()?)
    }

    pub(super) fn title(&self) -> &str {
        self.name.as_ref().unwrap_or(&self.target)
    }

    pub(super) fn output(&self) -> PathBuf {
        self.below(&self.build.join("failures"))
    }

    pub(super) fn saved_plans(&self) -> PathBuf {
        let path = self.below(Path::new(SAVED_PLANS));
        // In a workspace, the test does not run in the directory in which commands are typed.
        match self.build.is_absolute() {
            true => std::path::absolute(&path).unwrap_or(path),
            false => path,
        }
    }

    fn below(&self, directory: &Path) -> PathBuf {
        let mut path = directory.join(&self.target);
        path.extend(self.name.iter().flat_map(|it| it.split("::")));
        path
    }

    /// The command that runs this test with a variable.
    pub(super) fn command(&self, variable: &str, value: &str) -> String {
        // Other files may have a test with the same name.
        let files = [self.target.clone(), self.target.replace('_', "-")];
        let file = files.iter().find(|it| {
            [".rs", "/main.rs"]
                .iter()
                .any(|end| Path::new(&format!("tests/{it}{end}")).exists())
        });
        let file = file.map_or(String::new(), |it| format!(" --test {}", quoted(it)));
        let command = match &self.name {
            Some(name) => format!("cargo simulate{file} -- --exact {}", quoted(name)),
            None => env::args_os()
                .map(|it| quoted(&it.to_string_lossy()))
                .collect::<Vec<_>>()
                .join(" "),
        };
        format!("{variable}={} {command}", quoted(value))
    }

    /// Lets the command of this program run only this test, which then executes the arguments.
    pub(in crate::cli) fn pass(&self, arguments: Vec<String>, command: &mut Command) {
        command.env(ARGUMENTS, serde_json::Value::from(arguments).to_string());
        match &self.name {
            Some(name) => command.args(["--exact", "--include-ignored", "--nocapture", name]),
            None => command.args(env::args_os().skip(1)),
        };
    }
}
