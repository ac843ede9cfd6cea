//! Plans that once failed, kept as regression tests. Each has a directory with the plan and an
//! explanation.

use std::{
    fs,
    path::{Path, PathBuf},
};

use clap::Args;

use super::{Result, at_path, read, write};
use crate::plan::Plan;

/// The directory of this repository's plans.
pub(super) const KEPT_PLANS: &str = "ci/seeds";

/// File name of a kept plan.
pub(super) const PLAN: &str = "plan.toml";

/// File name of its explanation.
const WHY: &str = "why.md";

#[derive(Args)]
pub(super) struct KeepArgs {
    /// The plan to keep.
    plan: PathBuf,
    /// Name in lowercase letters, digits and hyphens that describes the failure.
    #[arg(long, value_name = "NAME", value_parser = id)]
    id: String,
    /// The situation that the plan creates, and what must hold. Markdown.
    #[arg(long, value_name = "TEXT", value_parser = why)]
    why: String,
    /// A probe point that the plan must reach in each replay.
    #[arg(long, value_name = "POINT")]
    reaches: Option<String>,
    /// A planted bug that the plan must find in each replay with --bugs.
    #[arg(long, value_name = "BUG")]
    finds: Option<String>,
    /// The oracle that must find this bug.
    #[arg(long, value_name = "ORACLE", requires = "finds")]
    by: Option<String>,
    /// Directory of the kept plans.
    #[arg(long, value_name = "DIR", default_value = KEPT_PLANS)]
    into: PathBuf,
}

fn id(text: &str) -> Result<String, String> {
    let sound = |letter| matches!(letter, 'a'..='z' | '0'..='9' | '-');
    match text.starts_with('-') || text.is_empty() || !text.chars().all(sound) {
        false => Ok(text.into()),
        true => Err(format!(
            "`{text}` is not a name like `lease-gone-before-its-end`"
        )),
    }
}

fn why(text: &str) -> Result<String, String> {
    match text.trim() {
        "" => Err("the explanation is empty".into()),
        text => Ok(text.into()),
    }
}

/// Saves a plan, and returns its new path. Fails if the name is already in use.
pub(super) fn keep(args: &KeepArgs) -> Result<PathBuf> {
    let mut plan: Plan = read(&args.plan)?;
    plan.reaches = args.reaches.clone().or(plan.reaches);
    plan.finds = args.finds.clone().or(plan.finds);
    plan.by = args.by.clone().or(plan.by);
    plan.check()?;
    let directory = args.into.join(&args.id);
    if directory.exists() {
        return Err(format!("{} exists already", directory.display()).into());
    }
    write(&directory.join(WHY), format!("{}\n", args.why))?;
    let path = directory.join(PLAN);
    write(&path, plan)?;
    Ok(path)
}

/// Returns the plans in `directory`, sorted by name: kept plans, each in its own directory with an
/// explanation, and other `.toml` files.
pub(super) fn plans(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut plans = Vec::new();
    for entry in fs::read_dir(directory).map_err(at_path(directory))? {
        let path = entry.map_err(at_path(directory))?.path();
        if path.is_dir() {
            for file in [PLAN, WHY].map(|name| path.join(name)) {
                fs::metadata(&file).map_err(at_path(&file))?;
            }
            plans.push(path.join(PLAN));
        } else if path.extension().is_some_and(|ending| ending == "toml") {
            plans.push(path);
        }
    }
    plans.sort();
    Ok(plans)
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::{KeepArgs, PLAN, WHY, id, keep, plans, why};
    use crate::{
        cli::{read, tests::settings, write},
        oracles::ORACLES,
        plan::{Focus, Plan},
    };

    #[test]
    fn finds_kept_plans_and_their_explanations() {
        let directory = settings("keep").out;
        let plan = Plan::generate(7, Focus::Crashes);
        let file = directory.join("seed-7.toml");
        write(&file, format!("# by hand\n{plan}")).unwrap();
        let keep = |id: &str, why: &str| {
            keep(&KeepArgs {
                plan: file.clone(),
                id: id.into(),
                why: why.into(),
                reaches: None,
                finds: None,
                by: None,
                into: directory.clone(),
            })
        };
        let lost = keep("b-lost", "Lost.").unwrap();
        let found = keep("a-found", "Found.").unwrap();
        assert!(keep("b-lost", "Again.").is_err(), "the name is in use");
        assert_eq!(
            plans(&directory).unwrap(),
            [found, lost.clone(), file.clone()]
        );
        assert_eq!(fs::read_to_string(&lost).unwrap(), plan.to_string());
        let why = lost.with_file_name(WHY);
        assert_eq!(fs::read_to_string(&why).unwrap(), "Lost.\n");
        fs::remove_file(why).unwrap();
        assert!(plans(&directory).is_err(), "the explanation is missing");
        fs::remove_dir_all(directory).unwrap();
    }

    #[test]
    fn checks_names_and_explanations() {
        assert!(id("lease-gone-2").is_ok());
        for name in ["", "../x", "A", "a b", "-x"] {
            assert!(id(name).is_err(), "{name}");
        }
        assert_eq!(why(" text \n").as_deref(), Ok("text"));
        assert!(why(" \n").is_err());
    }

    #[test]
    fn all_plans_of_this_repository_are_valid_and_documented() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let told = fs::read_to_string(root.join("docs/internals/found-by-simulation.md")).unwrap();
        let plans = plans(&root.join("ci/seeds")).unwrap();
        assert!(plans.len() >= 5);
        let bugs = fs::read_to_string(root.join("tests/mutations.txt")).unwrap();
        for path in plans {
            let Plan {
                reaches, finds, by, ..
            } = read(&path).unwrap();
            let shown = path.display();
            assert!(
                reaches.is_some() || finds.is_some(),
                "{shown} needs `reaches` or `finds`"
            );
            let names_oracle = ORACLES.iter().any(|it| by.as_deref() == Some(it.name));
            assert_eq!(
                finds.is_some(),
                names_oracle,
                "{shown}: `by` must name the oracle that `finds` its bug"
            );
            let is_known = finds.is_none_or(|bug| bugs.contains(&format!("\n* {bug} (")));
            assert!(
                is_known,
                "{shown} finds a bug that tests/mutations.txt does not have"
            );
            assert!(path.ends_with(PLAN), "{}", path.display());
            let name = path.parent().and_then(Path::file_name).unwrap();
            let why = format!("ci/seeds/{}/{WHY}", name.display());
            assert!(
                told.contains(&why),
                "docs/internals/found-by-simulation.md does not mention {why}"
            );
        }
    }
}
