//! The TOML format of plans. It is easy to read and edit: a summary at the top, and one line for
//! each fault.

use std::{collections::BTreeMap, fmt, mem, str::FromStr};

use serde::Serialize;

use super::Plan;

/// Why a text is not a valid plan.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The text is not TOML, or a field is missing, unknown or has a wrong value.
    #[error("{0}")]
    Toml(#[from] toml::de::Error),
    /// The values are inconsistent.
    #[error(transparent)]
    Invalid(#[from] super::Invalid),
}

impl FromStr for Plan {
    type Err = ReadError;

    fn from_str(text: &str) -> Result<Self, ReadError> {
        let plan: Self = toml::from_str(text)?;
        plan.check()?;
        Ok(plan)
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rest = self.clone();
        let expect = mem::take(&mut rest.schedule.expect);
        let lost = mem::take(&mut rest.schedule.lost);
        let faults = mem::take(&mut rest.schedule.faults);
        let text = toml::to_string(&rest).expect("numbers and names can be written as TOML");
        let text = text.trim_end_matches("expect = []\nlost = []\nfaults = []\n");
        write!(f, "# {}\n\n{text}", self.summary())?;
        if !lost.is_empty() {
            let lost: Vec<String> = lost.iter().map(inline).collect();
            writeln!(f, "lost = [{}]", lost.join(", "))?;
        }
        if !expect.is_empty() {
            write_lines(f, "expect", &expect)?;
        }
        write_lines(f, "faults", &faults)
    }
}

/// Writes a list with one line for each item.
fn write_lines(f: &mut fmt::Formatter<'_>, name: &str, items: &[impl Serialize]) -> fmt::Result {
    writeln!(f, "{name} = [")?;
    for item in items {
        writeln!(f, "  {},", inline(item))?;
    }
    writeln!(f, "]")
}

/// Formats a value as an inline table: `{ at_ms = 1200, kind = "crash", … }`.
fn inline(value: &impl Serialize) -> String {
    let mut text = String::new();
    value
        .serialize(toml::ser::ValueSerializer::new(&mut text))
        .expect("numbers and names can be written as TOML");
    text
}

impl Plan {
    /// Returns a summary of the plan in one line.
    fn summary(&self) -> String {
        let (workload, schedule) = (&self.workload, &self.schedule);
        let mut kinds: BTreeMap<&str, usize> = BTreeMap::new();
        for timed in &schedule.faults {
            *kinds.entry(timed.fault.kind()).or_default() += 1;
        }
        let lost = Some(("lost", schedule.lost.len())).filter(|(_, count)| *count > 0);
        let faults = kinds.into_iter().chain(lost);
        let mut faults: Vec<String> = faults
            .map(|(kind, count)| format!("{count} {kind}"))
            .collect();
        if faults.is_empty() {
            faults.push("no faults".into());
        }
        format!(
            "seed {}: {} members, {} clients, {} watchers, {} lease holders, {} contenders, \
             {:.1} s; {}",
            self.seed,
            self.cluster.members,
            workload.clients,
            workload.watchers,
            workload.lease_holders,
            workload.contenders,
            schedule.run_ms as f64 / 1e3,
            faults.join(", "),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::ReadError;
    use crate::plan::{Focus, Plan};

    #[test]
    fn plan_is_read_back_from_its_text_unchanged() {
        for seed in 0..200 {
            let plan = Plan::generate(seed, Focus::Everything);
            let text = plan.to_string();
            assert_eq!(text.parse().as_ref(), Ok(&plan));
            let faults = text.lines().filter(|line| line.starts_with("  { at_ms = "));
            assert_eq!(faults.count(), plan.schedule.faults.len(), "{text}");
        }
    }

    #[test]
    fn rejects_unknown_fields_everywhere() {
        let texts = (0..).map(|seed| Plan::generate(seed, Focus::Everything).to_string());
        let has_all = |it: &String| it.contains("point =") && it.contains("\"leader\"");
        let text = texts.take(100).find(has_all).unwrap();
        for (right, wrong, reason) in [
            ("seed =", "sed = 4\nseed =", "`sed`"),
            ("run_ms", "rum_ms = 1\nrun_ms", "`rum_ms`"),
            ("{ at_ms", "{ dawn_ms = 5, at_ms", "`dawn_ms`"),
            ("point =", "pint = 5, point =", "`pint`"),
            ("\"leader\"", "\"boss\"", "`boss` is neither"),
        ] {
            let error = text.replacen(right, wrong, 1).parse::<Plan>().unwrap_err();
            assert!(matches!(error, ReadError::Toml(_)), "{error}");
            assert!(error.to_string().contains(reason), "{error}");
        }
    }
}
