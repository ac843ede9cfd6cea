//! Causes of failed runs, to recognize the same failure in another run.

use crate::oracles::ORACLES;

/// Returns the cause of a failed run from its output: the name of the first oracle that rejected
/// it. For a panic or a process that died, it is the first line of the message, with `#` in place
/// of each number: log indexes, terms and times differ between runs.
///
/// Programs have many checks, so their cause also names the one that has failed.
///
/// Oracles run in the order from causes to consequences, so the first one names the failure.
pub(super) fn cause(output: &str) -> String {
    let line = output.lines().next().unwrap_or_default();
    let reason = line
        .split_once("  FAILED  ")
        .map_or(line, |(_, reason)| reason);
    let (name, rest) = reason.split_once(": ").unwrap_or_default();
    if let ("programs", Some((check, _))) = (name, rest.split_once(": ")) {
        return format!("{name}: {check}");
    }
    if name == "malformed history" || is_oracle(name) {
        return name.into();
    }
    let mut message = String::new();
    for letter in reason.chars() {
        match letter.is_ascii_digit() {
            false => message.push(letter),
            true if message.ends_with('#') => {}
            true => message.push('#'),
        }
    }
    message
}

/// Whether `cause` is the name of an oracle. Panics differ by their messages.
pub(super) fn is_oracle(cause: &str) -> bool {
    cause != "panic" && ORACLES.iter().any(|oracle| oracle.name == cause)
}

#[cfg(test)]
mod tests {
    use super::cause;

    #[test]
    fn failures_have_the_same_cause_if_the_same_oracle_rejects_the_run() {
        for (output, expected) in [
            (
                "seed 3  FAILED  lease: lease 7 ended early\n    1.2 log 4",
                "lease",
            ),
            (
                "x  FAILED  malformed history: op7 returns twice",
                "malformed history",
            ),
            (
                "x  FAILED  panic: index 62 out of 100: log\nmore",
                "panic: index # out of #: log",
            ),
            ("x  FAILED  programs: a.rs:7: left: 1", "programs: a.rs:7"),
            ("x  FAILED  given up after 600 s", "given up after # s"),
        ] {
            assert_eq!(cause(output), expected);
        }
    }
}
