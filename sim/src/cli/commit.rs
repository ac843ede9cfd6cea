//! The commit on which runs take place. A seed or a plan gives the same run only on the same commit.

use std::{env, fmt::Display, fs, path::Path, process::Command, sync::LazyLock};

/// Passes the commit to child processes. They run the program of their parent, even if the working
/// tree has changed since its start.
pub(super) const VARIABLE: &str = "QUORATE_SIM_COMMIT";

/// Returns the commit of the working directory, and says so if the tree differs from it.
pub(super) fn current() -> &'static str {
    static COMMIT: LazyLock<String> = LazyLock::new(|| {
        let commit = env::var(VARIABLE).ok().or_else(ask_git);
        commit.unwrap_or_else(|| "unknown".to_owned())
    });
    &COMMIT
}

fn ask_git() -> Option<String> {
    let git = |arguments: &[&str]| {
        let output = Command::new("git")
            .arg("--no-optional-locks")
            .args(arguments)
            .output();
        String::from_utf8(output.ok().filter(|it| it.status.success())?.stdout).ok()
    };
    let commit = git(&["rev-parse", "HEAD"])?;
    let changes = git(&["status", "--porcelain", "--untracked-files=no"])?;
    let remark = if changes.is_empty() {
        ""
    } else {
        " with uncommitted changes"
    };
    Some(format!("{}{remark}", commit.trim()))
}

/// Returns the text of a plan, with the commit as a comment.
pub(super) fn above(plan: impl Display) -> String {
    format!("# commit: {}\n{plan}", current())
}

/// Returns the value of the comment `# NAME: VALUE` in the file of a plan.
pub(super) fn comment(plan: &Path, name: &str) -> Option<String> {
    let (text, start) = (fs::read_to_string(plan).ok()?, format!("# {name}: "));
    let value = text.lines().find_map(|line| line.strip_prefix(&start))?;
    Some(value.to_owned())
}
