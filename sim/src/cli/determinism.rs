//! Checks that two processes produce the same trace for the same plan, byte for byte.

use std::{env, fs, ops::RangeInclusive, path::Path};

use clap::Args;

use super::{
    Result, Settings, at_path,
    case::{Case, flag_value},
    commit, say, seeds,
};
use crate::plan::Focus;

/// Number of equal lines to show before the first difference.
const CONTEXT: usize = 20;

#[derive(Args)]
pub(super) struct DeterminismArgs {
    /// The seeds, both ends included.
    #[arg(long, value_name = "A..B", value_parser = seeds)]
    seeds: RangeInclusive<u64>,
    /// Which faults to generate.
    #[arg(long, value_enum, default_value_t)]
    focus: Focus,
    /// Also record the messages between members.
    #[arg(long)]
    messages: bool,
    #[command(flatten)]
    settings: Settings,
}

/// Runs each seed twice and compares the traces.
pub(super) fn determinism(args: &DeterminismArgs) -> Result<bool> {
    let out = args.settings.out.join("determinism");
    let traces = |seed| ["a", "b"].map(|name| out.join(name).join(format!("seed-{seed}.whole")));
    let mut runs = Vec::new();
    for seed in args.seeds.clone() {
        for trace in traces(seed) {
            // Remove the trace of an earlier command, so that it is not taken for a new one.
            if trace.exists() {
                fs::remove_file(&trace).map_err(at_path(&trace))?;
            }
            let case = Case::of_seed(seed, args.focus, None);
            let mut arguments = case.child_arguments(trace.parent().unwrap_or(&out));
            arguments.extend(["--trace".into(), trace.display().to_string()]);
            arguments.extend(args.messages.then(|| "--messages".into()));
            runs.push(arguments);
        }
    }
    let mut children = args.settings.processes.start(&env::current_exe()?, runs);
    let mut all_same = true;
    for seed in args.seeds.clone() {
        let paths = traces(seed);
        for (path, finished) in paths.iter().zip(&mut children) {
            let finished = finished?;
            // The verdict does not matter here.
            let is_judged = matches!(finished.code(), Some(0 | 1));
            if !is_judged || !path.exists() {
                let words = if is_judged {
                    finished.stdout
                } else {
                    finished.stderr
                };
                let words = words.trim().trim_start_matches("error: ");
                return Err(format!("seed {seed} left no trace: {words}").into());
            }
        }
        if !compare(seed, [&paths[0], &paths[1]])? {
            all_same = false;
            let (commit, focus) = (commit::current(), flag_value(args.focus));
            let messages = if args.messages { " --messages" } else { "" };
            say(format!(
                "  commit: {commit}\n  replay: cargo sim determinism --seeds {seed} --focus {focus}{messages}"
            ));
        }
    }
    Ok(all_same)
}

/// Prints whether the two traces are equal, and removes them if so.
fn compare(seed: u64, paths: [&Path; 2]) -> Result<bool> {
    let read = |path: &Path| fs::read_to_string(path).map_err(at_path(path));
    let (a, b) = (read(paths[0])?, read(paths[1])?);
    if let Some(difference) = difference(&a, &b) {
        say(format!("seed {seed}  DIFFERENT {difference}"));
        say(format!(
            "  traces: {} {}",
            paths[0].display(),
            paths[1].display()
        ));
        return Ok(false);
    }
    say(format!("seed {seed}  same  {} lines", a.lines().count()));
    for path in paths {
        fs::remove_file(path).map_err(at_path(path))?;
    }
    Ok(true)
}

/// Describes the first line that differs, with the lines before it.
pub(super) fn difference(a: &str, b: &str) -> Option<String> {
    let (a, b): (Vec<&str>, Vec<&str>) = (a.lines().collect(), b.lines().collect());
    let equal = a.iter().zip(&b).take_while(|(a, b)| a == b).count();
    if equal == a.len().max(b.len()) {
        return None;
    }
    let mut text = format!("from line {} on\n", equal + 1);
    for line in &a[equal.saturating_sub(CONTEXT)..equal] {
        text += &format!("    {line}\n");
    }
    let line = |lines: &[&str]| {
        lines
            .get(equal)
            .copied()
            .unwrap_or("(the trace ends)")
            .to_owned()
    };
    Some(text + &format!("  a {}\n  b {}", line(&a), line(&b)))
}

#[cfg(test)]
mod tests {
    use super::{CONTEXT, difference};

    #[test]
    fn shows_the_first_difference_with_lines_before_it() {
        assert_eq!(difference("a\nb\n", "a\nb\n"), None);
        let text = "from line 2 on\n    a\n  a b\n  b c";
        assert_eq!(difference("a\nb\nd\n", "a\nc\nd\n").as_deref(), Some(text));
        let text = "from line 2 on\n    a\n  a (the trace ends)\n  b b";
        assert_eq!(difference("a\n", "a\nb\n").as_deref(), Some(text));
        let equal = "line\n".repeat(50);
        let text = difference(&format!("{equal}x"), &format!("{equal}y")).unwrap();
        assert_eq!(text.lines().count(), 1 + CONTEXT + 2);
    }
}
