//! Shrinks a failed run of a test, writes its report, and says how to go on.

use std::{env, path::Path, time::Duration};

use super::{PLAN, Runs, SEEDS};
use crate::{
    cli::{Result, case::Report, commit, quoted, shrink, write},
    history::History,
    report::{About, page},
};

/// Replaces [`SHRINK_TIME`].
const SHRINK_SECONDS: &str = "QUORATE_SIM_SHRINK_SECONDS";
const SHRINK_TIME: Duration = Duration::from_secs(30);

/// Parts of messages, each with advice.
const ADVICE: [(&str, &str); 3] = [
    (
        "Tokio 1.x runtime",
        "The real tokio is not simulated. Use Node::sleep, or madsim-tokio in place of tokio.",
    ),
    (
        "std/src/sys/thread",
        "Threads are not simulated. Use tasks of madsim-tokio instead.",
    ),
    (
        "given up after",
        "A program blocks or spins. Let each loop await something, and hold no lock of std across an await.",
    ),
];

impl Runs {
    pub(super) fn describe_seed(&self, seed: u64, plan: &Path, report: &Report) -> Result<String> {
        let mut text = format!("seed {seed} has failed: {}", reason(report));
        text += &format!(
            "\n  replay: {}",
            self.test.command(SEEDS, &seed.to_string())
        );
        // There is no trace if the process has died or hangs.
        if report.trace_hash.is_none() {
            return Ok(text);
        }
        self.check_determinism(plan)
            .map_err(|error| format!("{error}\n{text}"))?;
        let small = self.test.output().join(format!("seed-{seed}.toml"));
        let sizes = shrink::reduce(plan, None, shrink_time()?, &self.settings, &small, drop)?;
        text += &format!("\n  shrunk: {sizes}{}", self.write_report(&small)?);
        let [small, saved] =
            [small, self.test.saved_plans()].map(|it| quoted(&it.to_string_lossy()));
        Ok(text + &format!("\n  keep:   mkdir -p {saved} && cp {small} {saved}"))
    }

    pub(super) fn describe_saved(&self, plan: &Path, report: &Report) -> Result<String> {
        let text = format!("{} has failed: {}", plan.display(), reason(report));
        match report.trace_hash.is_some() {
            true => Ok(text + &self.write_report(plan)?),
            false => Ok(text),
        }
    }

    /// Returns lines with the command for this plan, and with the paths of its trace and its page.
    fn write_report(&self, plan: &Path) -> Result<String> {
        let text = self.trace(plan)?;
        let history: History = text.parse()?;
        let name = self
            .test
            .output()
            .join(plan.file_name().unwrap_or_default());
        let [trace, html] = ["trace", "html"].map(|it| name.with_extension(it));
        let about = About {
            title: self.test.title().to_owned(),
            // Shrinking may have changed it.
            seed: None,
            commit: Some(commit::current().to_owned()),
            command: self.test.command(PLAN, &plan.to_string_lossy()),
            panic: None,
        };
        write(&trace, text)?;
        write(&html, page(&about, &history))?;
        Ok(format!(
            "\n  plan:   {}\n  trace:  {}\n  report: {}",
            about.command,
            trace.display(),
            html.display()
        ))
    }
}

/// Returns the verdict of a report and the commit, without the files of the run, which are temporary.
fn reason(report: &Report) -> String {
    let text = report.failure.as_ref().map_or("", |it| &it.reason);
    let advice = ADVICE.iter().filter(|(part, _)| text.contains(part));
    let advice: String = advice.map(|(_, it)| format!("\n  {it}")).collect();
    let text = text.trim_start_matches("programs: ");
    format!("{text}{advice}\n  commit: {}", commit::current())
}

fn shrink_time() -> Result<Duration> {
    let Ok(text) = env::var(SHRINK_SECONDS) else {
        return Ok(SHRINK_TIME);
    };
    let seconds: u32 = text
        .parse()
        .map_err(|_| format!("{SHRINK_SECONDS}: `{text}` is no whole number"))?;
    Ok(Duration::from_secs(seconds.into()))
}
