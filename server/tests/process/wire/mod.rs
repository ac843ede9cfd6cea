//! Checks headers and trailers, when they are sent, and how messages are split into frames and chunks
//! (docs/etcd/wire.md). etcd must pass the same checks if its version is 3.7.

mod bursts;
mod frames;
mod http;

use std::{path::PathBuf, time::Duration};

use crate::harness::{Cluster, FAST_ALONE, peers, programs, run};

/// How long an expected part of a response may take.
const RESPONSE_TIME: Duration = Duration::from_secs(20);

/// After this time without a further part, a response counts as open.
const SILENCE: Duration = Duration::from_millis(200);

/// The value of `grpc-timeout` for the option `timeout`.
const TIMEOUT: &str = "2S";

/// A line of `calls.txt`.
#[derive(Debug)]
struct Call<'a> {
    method: &'a str,
    path: Option<&'a str>,
    options: Vec<&'a str>,
    requests: &'a str,
    /// `None` for more than one.
    messages: Option<usize>,
    end: &'a str,
}

/// The number of messages of a response, and its end as in `calls.txt`.
type Outcome = (usize, String);

impl<'a> Call<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let (asked, answered) = line.split_once(" => ").filter(|_| !line.starts_with('#'))?;
        let (words, requests) = asked.split_at(asked.find('{').unwrap_or(asked.len()));
        let (messages, end) = answered.split_once(' ').expect(line);
        let mut words = words.split_whitespace();
        Some(Self {
            method: words.next().expect(line),
            path: words.next().filter(|it| *it != "-"),
            options: words.collect(),
            requests,
            messages: messages.parse().ok(),
            end,
        })
    }

    fn has(&self, option: &str) -> bool {
        self.options.contains(&option)
    }

    /// Waits for the next part of a response that has had so many messages. Returns `None` if it is open.
    async fn next<T>(&self, messages: usize, part: impl Future<Output = T>) -> Option<T> {
        let is_complete = self.end == "open" && self.messages == Some(messages);
        let limit = if is_complete { SILENCE } else { RESPONSE_TIME };
        tokio::time::timeout(limit, part).await.ok()
    }
}

fn servers() -> impl Iterator<Item = (&'static str, PathBuf)> {
    programs().filter(|(name, _)| *name == "quorate" || peers().is_some_and(|it| it.is_3_7))
}

/// Makes all calls on a new member of each server. `ask` returns `None` for those that it cannot make.
fn check_calls(ask: impl AsyncFn(u16, &Call<'_>) -> Option<Outcome>) {
    let mut differences = Vec::new();
    for (name, program) in servers() {
        run(async |directory| {
            let flags = [FAST_ALONE, &["--bcrypt-cost=4", "--cors=*"]].concat();
            let cluster = Cluster::start_program(&program, &directory, 1, &flags).await;
            let member = &cluster.members[0];
            let id = member.id().await.to_string();
            for line in include_str!("calls.txt").lines() {
                // Shown if an assertion fails.
                println!("{name}: {line}");
                let whole = line
                    .replace("SELF", &id)
                    .replace("LARGE", &"AAAA".repeat(33_333));
                if let Some(call) = Call::parse(&whole)
                    && let Some((messages, end)) = ask(member.client_port(), &call).await
                    && (end != call.end || messages != call.messages.unwrap_or(messages.max(2)))
                {
                    differences.push(format!("{name}: {line}, but {messages} {end}"));
                }
            }
        });
    }
    assert!(differences.is_empty(), "{differences:#?}");
}
