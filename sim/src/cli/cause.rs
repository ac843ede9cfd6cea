//! Causes of failed runs, to recognize the same failure in another run.

use crate::oracles::Violation;

/// Returns the name of the oracle. Oracles run in the order from causes to consequences, so the first one names a failure.
///
/// Programs have many checks, so their cause also names the one that has failed. Panics differ by their messages.
pub(super) fn of_violation(violation: &Violation) -> String {
    match (violation.oracle, violation.explanation.split_once(": ")) {
        ("programs", Some((check, _))) => format!("programs: {check}"),
        ("panic", _) => of_message(&violation.to_string()),
        (name, _) => name.to_owned(),
    }
}

/// Returns the first line of the message, with `#` in place of each number: log indexes, terms and times differ between runs.
pub(super) fn of_message(text: &str) -> String {
    let mut message = String::new();
    for letter in text.lines().next().unwrap_or_default().chars() {
        match letter.is_ascii_digit() {
            false => message.push(letter),
            true if message.ends_with('#') => {}
            true => message.push('#'),
        }
    }
    message
}

#[cfg(test)]
mod tests {
    use super::{Violation, of_violation};

    #[test]
    fn failures_have_the_same_cause_if_the_same_oracle_rejects_the_run() {
        for (oracle, explanation, expected) in [
            ("lease", "lease 7 ended: early", "lease"),
            (
                "panic",
                "index 62 out of 100: log\nmore",
                "panic: index # out of #: log",
            ),
            ("programs", "a.rs:7: left: 1", "programs: a.rs:7"),
        ] {
            let violation = Violation {
                oracle,
                promise: "",
                explanation: explanation.into(),
                records: Vec::new(),
            };
            assert_eq!(of_violation(&violation), expected);
        }
    }
}
