//! Writes a run as an HTML page.

use std::path::{Path, PathBuf};

use clap::Args;

use super::{
    Result,
    case::{Case, carry_out},
    commit, quoted, read, say, seed, write,
};
use crate::{
    history::History,
    mutants::Mutant,
    plan::{Focus, Plan},
    report::{About, page},
    run::Recording,
};

#[derive(Args)]
pub(super) struct ReportArgs {
    #[command(flatten)]
    source: Source,
    /// Which faults to generate.
    #[arg(long, value_enum, default_value_t, requires = "seed")]
    focus: Focus,
    /// A bug to plant.
    #[arg(long, value_name = "NAME", value_parser = crate::mutants::parse, conflicts_with = "trace")]
    pub(super) mutant: Option<Mutant>,
    /// Output file. Default: next to the trace or the saved plan, or in target/sim-out.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

#[derive(Args)]
#[group(required = true, multiple = false)]
struct Source {
    /// Generate the plan of this seed and run it.
    #[arg(long, value_parser = seed())]
    seed: Option<u64>,
    /// Run a saved plan.
    #[arg(long, value_name = "FILE")]
    plan: Option<PathBuf>,
    /// Trace of a run, from a simulation or a real cluster.
    trace: Option<PathBuf>,
}

/// Runs the plan if no trace is given, and writes the page.
pub(super) fn report(args: ReportArgs) -> Result<bool> {
    let (case, beside) = match (args.source.trace, args.source.plan, args.source.seed) {
        (Some(trace), ..) => {
            let out = args.out.unwrap_or_else(|| trace.with_extension("html"));
            say(of_trace(&trace, &out)?);
            return Ok(true);
        }
        (_, Some(plan), _) => (Case::of_file(&plan, args.mutant), plan),
        (_, _, seed) => {
            let seed = seed.expect("clap requires exactly one source");
            let case = Case::of_seed(seed, args.focus, args.mutant);
            let saved = case.path_in(Path::new("target/sim-out"));
            (case, saved)
        }
    };
    let plan = case.plan()?;
    let result = carry_out(
        &plan,
        Recording {
            messages: true,
            ..Recording::default()
        },
    )?;
    let about = About {
        title: case.title(),
        seed: Some(plan.seed),
        commit: Some(commit::current().to_owned()),
        command: case.command(),
        panic: result.as_ref().err().cloned(),
    };
    let out = args.out.unwrap_or_else(|| beside.with_extension("html"));
    say(write_page(&about, &result.unwrap_or_default(), &out)?);
    Ok(true)
}

/// Writes the page of a trace, and describes it in one line.
///
/// A trace contains neither the seed nor the plan, but a failed run saves its plan next to the
/// trace, with the commit and the command as comments.
pub(super) fn of_trace(trace: &Path, out: &Path) -> Result<String> {
    let beside = trace.with_extension("toml");
    let plan = read::<Plan>(&beside).ok();
    let about = About {
        title: trace.display().to_string(),
        seed: plan.as_ref().map(|plan| plan.seed),
        commit: commit::comment(&beside, "commit"),
        command: match (commit::comment(&beside, "replay"), plan) {
            (Some(command), _) => command,
            (None, Some(_)) => Case::of_file(beside, None).command(),
            (None, None) => format!("cargo sim check {}", quoted(&trace.to_string_lossy())),
        },
        panic: None,
    };
    write_page(&about, &read(trace)?, out)
}

fn write_page(about: &About, history: &History, out: &Path) -> Result<String> {
    let page = page(about, history);
    write(out, &page)?;
    let (out, records) = (out.display(), history.records().len());
    Ok(format!(
        "{out}: {records} records, {} KiB",
        page.len().div_ceil(1024)
    ))
}
