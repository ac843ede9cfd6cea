//! Adapts the advice in log messages for a member under the Helm chart.
//!
//! Such a member cannot get flags of its own, and nobody can run a command on its stopped directory. `--force-new-cluster`
//! on all pods would even make each of them a cluster. A message has its cause first, and separates its clauses with
//! semicolons. So the clauses with such commands can be replaced in one place, whichever crate has written them.

use std::{borrow::Cow, env};

use quorate_config::Config;

/// The parts of a clause that cannot be followed under the chart, and what to do there. `NEXT` stands for the number of
/// the next generation.
const REPLACEMENTS: [(&[&str], &str); 4] = [
    (
        &[
            "`quorate export",
            "`quorate member compare",
            "`quorate inspect",
        ],
        "to save or compare the data, first copy the volume as in docs/start/helm.md#save-compare-or-salvage-the-data",
    ),
    (
        &[
            "member replace",
            "--join",
            "directory away",
            "empty this directory",
            "empty the directory",
        ],
        "to replace this member while a majority serves, delete its claim and then its pod",
    ),
    (
        &["--force-new-cluster", "`quorate restore", "`--backup "],
        "to go on without a majority, set the generation to \"NEXT survivor=POD\" or \"NEXT backup\", as in \
         docs/start/helm.md#restore",
    ),
    (
        &["--initial-cluster-state=new"],
        "give the pods their volumes back, or set the generation to \"NEXT backup\" or \"NEXT empty\"",
    ),
];

/// The same for a member that may be a copy, to which none of the others applies.
const ADVICE_FOR_COPIES: (&str, &str) = (
    "to use a copy as",
    "to use a copy, follow docs/start/helm.md#use-a-copy-of-the-namespace",
);

/// Adapts the messages of one member.
#[derive(Clone, Copy)]
pub(crate) struct ChartAdvice {
    next_generation: u32,
}

impl ChartAdvice {
    /// Returns `None` unless this process runs under the chart. The chart always sets a generation, and Kubernetes sets
    /// this variable in each container.
    pub(crate) fn of(config: &Config) -> Option<Self> {
        env::var_os("KUBERNETES_SERVICE_HOST")?;
        let next_generation = config.generation.as_ref()?.generation.number + 1;
        Some(Self { next_generation })
    }

    pub(crate) fn adapt(self, message: &str) -> Cow<'_, str> {
        let Some((cause, clauses)) = message.split_once("; ") else {
            return message.into();
        };
        let has_any = |text: &str, parts: &[&str]| parts.iter().any(|it| text.contains(it));
        let needed = REPLACEMENTS.iter().filter(|it| has_any(clauses, it.0));
        let advice = match clauses.contains(ADVICE_FOR_COPIES.0) {
            true => ADVICE_FOR_COPIES.1.to_owned(),
            false => Vec::from_iter(needed.map(|it| it.1)).join("; "),
        };
        if advice.is_empty() {
            return message.into();
        }
        let is_usable = |clause: &&str| !REPLACEMENTS.iter().any(|it| has_any(clause, it.0));
        let kept = clauses.split("; ").filter(is_usable);
        let kept = kept.fold(cause.to_owned(), |all, next| format!("{all}; {next}"));
        let advice = advice.replace("NEXT", &self.next_generation.to_string());
        format!("{kept}; with the Helm chart: {advice}").into()
    }
}

#[cfg(test)]
mod tests {
    use quorate_founding::auto_join;
    use quorate_member::AdmissionError;

    use super::*;

    #[test]
    fn no_command_remains_that_a_pod_cannot_use() {
        let advice = ChartAdvice { next_generation: 3 };
        let diverged = AdmissionError::Diverged {
            cause: "its hash differs".to_owned(),
        };
        for (message, expected) in [
            (diverged.to_string(), "first copy the volume"),
            (diverged.to_string(), "\"3 survivor=POD\""),
            (
                format!("damaged; {}", quorate_storage::REPLACE_REMEDY),
                "delete its claim",
            ),
            (auto_join::Waiting::MustNotFound.to_string(), "\"3 empty\""),
        ] {
            let adapted = advice.adapt(&message);
            assert!(
                adapted.starts_with(message.split("; ").next().unwrap()),
                "{adapted}"
            );
            assert!(
                adapted.contains(expected)
                    && !adapted.contains('`')
                    && !adapted.contains("--force"),
                "{adapted}"
            );
        }
        let usable = "--force-new-cluster has no effect; remove the flag";
        assert_eq!(advice.adapt(usable), usable);
    }
}
