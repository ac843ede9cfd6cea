//! Adapts the advice in log messages for a member under the Helm chart.
//!
//! Such a member cannot get flags of its own, and nobody can run a command on its stopped directory. `--force-new-cluster`
//! on all pods would even make each of them a cluster. The messages come from many crates that know nothing of the chart,
//! so their remedies are replaced here. A test reads all messages in the source, and fails if one is forgotten.

use std::env;

use quorate_config::Config;

/// The beginning and the end of a remedy, and what to say in its place. The words in capitals are in [`STEPS`].
#[rustfmt::skip]
const REMEDIES: &[(&str, &str, &str)] = &[
    ("save them with `quorate export --allow-minority`, or", "what was salvaged", "SAVE; then REPLACE, or, to keep this data instead of that of the cluster, CONTINUE, with this pod and accept-loss"),
    ("save them with `quorate export --allow-minority`; then stop", "member replace`", "SAVE; then REPLACE, or, to drop the writes since the takeover, CONTINUE, with this pod and accept-loss"),
    ("save them with `quorate export --allow-minority`; then move", "--join", "SAVE; to add the member again, REPLACE"),
    ("save them with `quorate export --salvage`", "this directory", "SAVE"),
    ("save what is left with", "restore that", "SAVE, and restore what can be salvaged"),
    ("recover its data with", "backup.md", "SAVE"),
    ("follow docs/recover/emergency.md and use", "directories", "SAVE"),
    ("stop all, and use `quorate export", "--salvage`", "SAVE"),
    ("`quorate export --salvage` saves", "them", "to save them, SAVE"),
    ("`quorate export --salvage` still", "reads it", "to save its data first, SAVE"),
    ("move the data directory away before", "--join", "to add it again, REPLACE"),
    ("move the directory away before", "--join", "to add it again, REPLACE"),
    ("remove the member from the cluster, move", "add it again", "REPLACE"),
    ("run `etcdctl member remove", "add the member again", "REPLACE"),
    ("move this one away, and start", "separate cluster", "REPLACE; what clients have written to this member alone is only on its volume, so first SAVE"),
    ("empty this directory and use `quorate member replace ", "--force-new-cluster)", "and REPLACE; if the majority is lost for good, CONTINUE"),
    ("empty this directory and use `quorate", "replace`", "REPLACE"),
    ("move its directory away and use", "replace`", "REPLACE"),
    ("move this directory away and use", "replace`", "REPLACE"),
    ("move this one away and use", "replace`", "REPLACE"),
    ("empty the directory and add", "again", "REPLACE"),
    ("move their data directories", "away", "delete their claims"),
    ("start it once with --force-new-cluster", "instead", "CONTINUE"),
    ("compare their data, stop them", "alarm disarm`", "SAVE, and compare their data; then CONTINUE, with the pod whose data counts and accept-loss"),
    ("start the member that `quorate member compare`", "--force-new-cluster", "CONTINUE"),
    ("force the one that `quorate", "recommends", "CONTINUE"),
    ("force only the member that `quorate", "recommends", "CONTINUE"),
    ("use it on the member that `quorate", "recommends", "CONTINUE"),
    ("restore a backup, or start them with", "empty cluster", "or set the generation to \"NEXT backup\", or to \"NEXT empty\" for an empty cluster"),
    ("restore that with `--backup", "--backup-to", "set the generation to \"NEXT backup\", or give another backup.to"),
    ("to use a copy as a separate", "new generation", "to use a copy, follow docs/start/helm.md#use-a-copy-of-the-namespace"),
    ("make a snapshot with `quorate", "--salvage`", "SAVE"),
];

/// `NEXT` stands for the number of the next generation.
const STEPS: [(&str, &str); 3] = [
    (
        "SAVE",
        "copy the data out of the pod (docs/start/helm.md#save-compare-or-salvage-the-data)",
    ),
    ("REPLACE", "delete the claim of this pod and then the pod"),
    (
        "CONTINUE",
        "set the generation to \"NEXT survivor=POD\" (docs/start/helm.md#restore)",
    ),
];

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

    pub(crate) fn adapt(self, message: &str) -> String {
        let mut text = message.to_owned();
        for (beginning, end, remedy) in REMEDIES {
            if let Some((before, rest)) = text.split_once(beginning)
                && let Some((_, after)) = rest.split_once(end)
            {
                let remedy = STEPS.iter().fold((*remedy).to_owned(), |it, (word, step)| {
                    it.replace(word, step)
                });
                let remedy = remedy.replace("NEXT", &self.next_generation.to_string());
                text = format!("{before}{remedy}{after}");
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::*;

    /// What a pod cannot do.
    const UNUSABLE: [&str; 8] = [
        "with --force-new-cluster",
        "--force-new-cluster instead",
        "`quorate member",
        "`quorate export",
        "with --join",
        "directory away",
        "this one away",
        "--initial-cluster-state=new",
    ];

    /// These name the flag as a cause.
    const CAUSES: [&str; 2] = [
        "started with --force-new-cluster",
        "a start with --force-new-cluster",
    ];

    /// Collects the lines of code that have a text, with their continuation lines.
    fn read_texts(path: &Path, texts: &mut Vec<String>) {
        if path.is_dir() {
            let entries = fs::read_dir(path).unwrap().flatten();
            let entries =
                entries.filter(|it| !it.file_name().to_string_lossy().starts_with("test"));
            entries.for_each(|it| read_texts(&it.path(), texts));
        } else if path.extension().is_some_and(|it| it == "rs") && !path.ends_with("layout.rs") {
            let source = fs::read_to_string(path).unwrap();
            let code = source.split("mod tests {").next().unwrap().split("\\\n");
            let code: String = code.map(str::trim_start).collect();
            let lines = code.lines().map(str::trim);
            texts.extend(
                lines
                    .filter(|it| it.contains('"') && !it.starts_with("//"))
                    .map(String::from),
            );
        }
    }

    #[test]
    fn each_remedy_that_a_pod_cannot_follow_is_replaced() {
        let (advice, mut texts) = (ChartAdvice { next_generation: 3 }, Vec::new());
        for part in [
            "cluster/admission",
            "cluster/node",
            "cluster/replication",
            "data",
            "member",
            "tools/src/generations.rs",
        ] {
            read_texts(
                &Path::new(env!("CARGO_MANIFEST_DIR")).join(part),
                &mut texts,
            );
        }
        // The chart has no learners.
        for text in texts.iter().filter(|it| !it.contains("--serve-as-learner")) {
            let adapted = CAUSES
                .iter()
                .fold(advice.adapt(text), |text, cause| text.replace(cause, ""));
            assert!(!UNUSABLE.iter().any(|it| adapted.contains(it)), "{adapted}");
        }
        for (beginning, end, _) in REMEDIES {
            let is_used = |text: &String| {
                text.split_once(beginning)
                    .is_some_and(|it| it.1.contains(end))
            };
            assert!(
                texts.iter().any(is_used),
                "no message has {beginning:?} and {end:?}"
            );
        }
    }
}
