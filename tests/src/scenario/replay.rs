//! Runs a scenario and records the answers.

use std::mem;

use super::{
    answer::received,
    executor::{Executor, Request, Settings},
    parse::{Block, Fault, Step, parse},
};

/// Runs a scenario on the executor that `start` returns. Returns the text of the scenario with the
/// new answers.
///
/// # Errors
///
/// Returns the first syntax error.
pub fn replay<E: Executor>(
    scenario: &str,
    start: impl FnOnce(&Settings) -> E,
) -> Result<String, Fault> {
    let scenario = parse(scenario)?;
    let mut run = Run {
        executor: start(&scenario.settings),
        user: None,
        logged_in: Vec::new(),
        differs: false,
    };
    let mut replayed = String::new();
    for block in &scenario.blocks {
        replayed += &block.text;
        if let Some(answer) = run.block(block)? {
            replayed += &format!("----\n{}", run.expected(answer, &block.recorded));
        }
    }
    Ok(replayed)
}

struct Run<E> {
    executor: E,
    /// The current user.
    user: Option<String>,
    /// Users that have logged in since the last start.
    logged_in: Vec<String>,
    /// Whether etcd's answer to the next command is known to differ.
    differs: bool,
}

impl<E: Executor> Run<E> {
    /// Runs the steps of a block up to the first error. Returns the last answer.
    fn block(&mut self, block: &Block) -> Result<Option<String>, Fault> {
        let mut answer = None;
        for step in &block.steps {
            match step {
                Step::As(Some(name)) if !self.logged_in.contains(name) => {
                    return Err(Fault {
                        line: block.line,
                        message: format!("{name} has not logged in since the server was started"),
                    });
                }
                Step::As(user) => self.user.clone_from(user),
                Step::Restart => {
                    self.executor.restart();
                    self.logged_in.clear();
                    self.user = None;
                }
                Step::After(time) => self.executor.wait(*time),
                Step::Differs => self.differs = true,
                Step::DiffersFrom37 => self.differs = self.executor.is_etcd_3_7(),
                Step::Call(request) => {
                    match self.executor.call(self.user.as_deref(), request.clone()) {
                        Ok(ok) => answer = Some(ok.to_string()),
                        Err(error) => {
                            return Ok(Some(format!("error: {}: {}\n", error.code, error.text)));
                        }
                    }
                    if let Request::Authenticate { name, .. } = request {
                        self.logged_in.push(name.clone());
                    }
                }
                Step::Watch(stream, request) => {
                    let user = self.user.as_deref();
                    self.executor.watch(user, stream, request.clone());
                    answer = Some(received(self.executor.receive(stream)));
                }
                Step::Receive(stream) => answer = Some(received(self.executor.receive(stream))),
            }
        }
        Ok(answer)
    }

    /// Returns the answer to record. For etcd, where its answer is known to differ, this is the
    /// recorded answer of Quorate.
    fn expected(&mut self, answer: String, recorded: &str) -> String {
        if !mem::take(&mut self.differs) || !self.executor.is_reference() {
            answer
        } else if answer == recorded {
            format!("does not differ: {answer}")
        } else {
            recorded.to_owned()
        }
    }
}
