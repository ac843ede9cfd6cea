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
    ("save them with `quorate export", "saved.db`", "SAVE"),
    ("check with `quorate doctor`", "members serve", "check whether the other pods are ready"),
    ("and `quorate export --salvage", "recovers its data", "and to recover its data, SAVE"),
    ("move this directory away and use", "the usual flags", "REPLACE"),
    ("move this directory away and use", "PEER_URL`", "REPLACE"),
    ("move this directory away and use", "replace`", "REPLACE"),
    ("stop all, and use `quorate export", "--salvage`", "SAVE"),
    ("move the data directory away before", "--join", "to add it again, REPLACE"),
    ("empty this directory and use `quorate", "replace`", "REPLACE"),
    ("move this one away and use", "replace`", "REPLACE"),
    ("empty the directory and add", "again", "REPLACE"),
    ("move their data directories", "away", "delete their claims"),
    ("compare their data, stop them", "alarm disarm`", "SAVE, and compare their data; then CONTINUE, with the pod whose data counts and accept-loss"),
    ("start the member that `quorate member compare`", "--force-new-cluster", "CONTINUE"),
    ("restore a backup, or start them with", "empty cluster", "or set the generation to \"NEXT backup\", or to \"NEXT empty\" for an empty cluster"),
    ("to use a copy as a separate", "new generation", "to use a copy, follow docs/start/helm.md#use-a-copy-of-the-namespace"),
    ("make a snapshot with `quorate", "--salvage`", "SAVE"),
    ("write root's current password", "this member again", "write root's current password to the Secret of auth.secret, and delete this pod"),
    ("give this member a --root-password-file", "current password", "set auth.secret to a Secret with root's current password"),
    ("docs/recover/emergency.md#a-member-was", "-removed", "HELM"),
    ("docs/recover/emergency.md#a-member-has-the", "-directory", "HELM"),
    ("docs/recover/emergency.md#a-data", "-damaged", "HELM"),
];

/// `NEXT` stands for the number of the next generation.
const STEPS: [(&str, &str); 4] = [
    ("HELM", "docs/start/helm.md#a-volume-is-lost-or-refused"),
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

    /// The files with the errors that end a member.
    const FATAL: [&str; 5] = [
        "cluster/admission/src/error.rs",
        "data/storage/src/error.rs",
        "member/src/start/error.rs",
        "member/src/start/joining/error.rs",
        "member/src/start/takeover/error.rs",
    ];

    #[test]
    fn a_fatal_message_is_short_and_leaves_conditions_to_a_page_that_exists() {
        let (tree, mut texts) = (Path::new(env!("CARGO_MANIFEST_DIR")), Vec::new());
        FATAL
            .iter()
            .for_each(|it| read_texts(&tree.join(it), &mut texts));
        for text in texts {
            let has_conditions = ["; if ", "(if ", "otherwise"]
                .iter()
                .any(|it| text.contains(it));
            assert!(text.len() <= 400 && !has_conditions, "{text}");
            let page = text
                .split_once("see docs/")
                .and_then(|it| it.1.split('"').next()?.split_once('#'));
            if let Some((page, anchor)) = page {
                let page = fs::read_to_string(tree.join("../docs").join(page)).unwrap();
                assert!(
                    page.to_lowercase()
                        .replace(' ', "-")
                        .contains(&format!("#-{anchor}\n")),
                    "{text}"
                );
            }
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
