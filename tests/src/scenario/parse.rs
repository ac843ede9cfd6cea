//! Parses scenarios: splits the text into blocks, and parses the directives.

use std::time::Duration;

pub use quorate_text::parse::Fault;
use quorate_text::parse::{self, Line, Parsed, Words, number};

use super::{
    command,
    executor::{Request, Settings, WatchRequest},
};

/// A parsed scenario.
#[derive(Clone, Debug, Default)]
pub struct Scenario {
    /// The server flags.
    pub settings: Settings,
    /// The whole text, in blocks.
    pub blocks: Vec<Block>,
}

/// Consecutive lines of a scenario: a comment, an empty line, or a directive or command with its
/// answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Block {
    /// Number of the first line, starting at 1.
    pub line: usize,
    /// The lines as they are in the file, with line ends, without the recorded answer.
    pub text: String,
    /// What to do, in this order. Only the answer to the last step is recorded.
    pub steps: Vec<Step>,
    /// The recorded answer, with line ends.
    pub recorded: String,
}

/// One step of a scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Changes the current user, who must have logged in.
    As(Option<String>),
    /// Restarts the server.
    Restart,
    /// Lets this time pass.
    After(Duration),
    /// The next answer differs from etcd's.
    Differs,
    /// It differs from that of etcd 3.7 only.
    DiffersFrom37,
    /// A call.
    Call(Request),
    /// A request on a watch stream.
    Watch(String, WatchRequest),
    /// Reads all responses of a watch stream.
    Receive(String),
}

impl Step {
    fn has_answer(&self) -> bool {
        matches!(self, Self::Call(_) | Self::Watch(..) | Self::Receive(_))
    }
}

/// Ends a command. The answer follows, up to an empty line.
const ANSWER: &str = "----";

/// Parses the text of a scenario.
///
/// # Errors
///
/// Returns the first syntax error.
pub fn parse(text: &str) -> Result<Scenario, Fault> {
    let mut scenario = Scenario::default();
    let lines = (1..).zip(text.lines());
    let mut lines = lines.map(|(number, text)| Line { number, text }).peekable();
    while let Some(first) = lines.next() {
        let mut block = Block {
            line: first.number,
            text: format!("{}\n", first.text),
            ..Block::default()
        };
        if !first.text.is_empty() && !first.text.starts_with('#') {
            let mut under = Vec::new();
            while let Some(line) = lines.next_if(|line| !matches!(line.text, "" | ANSWER)) {
                block.text += &format!("{}\n", line.text);
                under.push(line);
            }
            let has_answer = lines.next_if(|line| line.text == ANSWER).is_some();
            while let Some(line) = lines.next_if(|line| !line.text.is_empty()) {
                block.recorded += &format!("{}\n", line.text);
            }
            block.steps = steps(first, &under, &mut scenario)?;
            if has_answer && !block.steps.iter().any(Step::has_answer) {
                return Err(first.fault("has no answer: remove the ----"));
            }
        }
        scenario.blocks.push(block);
    }
    Ok(scenario)
}

/// Parses a directive or a command, with the indented lines below it.
fn steps(first: Line<'_>, under: &[Line<'_>], scenario: &mut Scenario) -> Result<Vec<Step>, Fault> {
    let mut words = Words::split(first.text);
    if words.peek() == "txn" {
        return Ok(vec![Step::Call(Request::Txn(parse::txn(under)?))]);
    }
    if let Some(line) = under.first() {
        return Err(line.fault("only a txn may have indented lines"));
    }
    let steps = if words.take("server") {
        flags(&mut words, scenario).map(|()| Vec::new())
    } else {
        words.repeated().and_then(|repeated| {
            let steps = repeated.iter().map(|text| step(Words::split(text)));
            steps.collect()
        })
    };
    steps.map_err(|message| first.fault(message))
}

fn step(mut words: Words<'_>) -> Parsed<Step> {
    let step = match words.peek() {
        "as" | "restart" | "after" | "differs" | "differs-3.7" => directive(&mut words)?,
        "watch" => command::watch(&mut words)?,
        _ => Step::Call(command::call(&mut words)?),
    };
    words.end()?;
    Ok(step)
}

fn directive(words: &mut Words<'_>) -> Parsed<Step> {
    Ok(match words.next_word() {
        "as" => match words.word("as USER")? {
            "nobody" => Step::As(None),
            name => Step::As(Some(name.to_owned())),
        },
        "after" => Step::After(duration(words.word("after TIME")?)?),
        word @ ("differs" | "differs-3.7") => {
            words.word("differs WHY")?;
            words.rest();
            match word {
                "differs" => Step::Differs,
                _ => Step::DiffersFrom37,
            }
        }
        _ => Step::Restart,
    })
}

/// Parses `--FLAG=VALUE…`.
fn flags(words: &mut Words<'_>, scenario: &mut Scenario) -> Parsed<()> {
    if scenario.blocks.iter().any(|block| !block.steps.is_empty()) {
        return Err("must be the first command".to_owned());
    }
    let settings = &mut scenario.settings;
    for word in words.rest().split(' ') {
        let (flag, value) = word.split_once('=').unwrap_or((word, ""));
        match (flag, value) {
            ("--max-txn-ops", _) => settings.max_txn_ops = number(value)?,
            ("--max-request-bytes", _) => settings.max_request_bytes = number(value)?,
            ("--watch-progress-notify-interval", _) => {
                settings.progress_notify_interval = duration(value)?;
            }
            ("--auth-token", "simple" | "jwt") => settings.has_jwt = value == "jwt",
            ("--auth-token", _) => return Err("--auth-token=simple|jwt".to_owned()),
            _ => return Err(format!("scenarios do not support the flag {flag:?}")),
        }
    }
    Ok(())
}

/// Parses a duration such as `500ms`, `3s` or `10m`.
fn duration(word: &str) -> Parsed<Duration> {
    let unit = word.trim_start_matches(|c: char| c.is_ascii_digit());
    let count: u64 = number(&word[..word.len() - unit.len()])?;
    match unit {
        "ms" => Ok(Duration::from_millis(count)),
        "s" => Ok(Duration::from_secs(count)),
        "m" => Ok(Duration::from_secs(60 * count)),
        _ => Err(format!(
            "{word:?} is not a duration such as 500ms, 3s or 10m"
        )),
    }
}
