//! Runs the checks of docs/etcd/membership.md §1 against Quorate and, if it is available, etcd.

mod frozen;
mod joins;
pub(crate) mod machines;

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use quorate_proto::etcdserverpb::{
    self as pb, DowngradeRequest, MemberAddRequest, MemberListRequest, MemberPromoteRequest,
    MemberRemoveRequest, MemberUpdateRequest, downgrade_request::DowngradeAction,
};
use quorate_runtime::clock;
use tonic::Status;

use crate::harness::{Cluster, Member, Port, Seen, eventually, programs, run, version_flags};

/// Each line has a command and the expected answer. `eventually` repeats the command until it gets
/// this answer, because etcd wants connections to be stable for five seconds.
const STEPS: &str = include_str!("steps.txt");

/// Number of members that the steps use.
const MEMBERS: usize = 4;

/// Time limit for `eventually`.
const LIMIT: Duration = Duration::from_secs(40);

/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(200);

/// What etcd 3.5 logs if it drops a change because it closely follows the previous one (etcd #15528).
const DROPPED: &str = "ignoring conf change";

/// An ID that no member has.
const NOBODY: u64 = 7;

#[test]
fn changes_are_checked_like_in_etcd() {
    run(async |directory| {
        let runs = programs().map(|(name, program)| {
            let directory = directory.join(name);
            fs::create_dir(&directory).expect("writable");
            Run::new(name, program, &directory).all()
        });
        let answers = futures_util::future::join_all(runs).await;
        let mut wrong = 0;
        for (line, step) in STEPS.lines().enumerate() {
            let expected = step.split_once(" => ").map_or("", |(_, expected)| expected);
            println!("{step}");
            for (name, answers) in &answers {
                if answers[line] != expected {
                    println!("    {name}: {}", answers[line]);
                    wrong += 1;
                }
            }
        }
        assert_eq!(wrong, 0, "different answers, see above");
    });
}

/// A cluster of one server program.
struct Run {
    name: &'static str,
    cluster: Cluster,
    ids: [u64; MEMBERS],
}

impl Run {
    fn new(name: &'static str, program: PathBuf, directory: &Path) -> Self {
        Self {
            name,
            cluster: Cluster::new(
                &program,
                directory,
                Port::pairs(MEMBERS),
                version_flags(name),
            ),
            ids: [NOBODY; MEMBERS],
        }
    }

    /// Runs all steps, and returns their answers.
    async fn all(mut self) -> (&'static str, Vec<String>) {
        let mut answers = Vec::new();
        for step in STEPS.lines() {
            let (command, expected) = step.split_once(" => ").unwrap_or((step, ""));
            let answer = match command.strip_prefix("eventually ") {
                Some(command) => self.repeat(command, expected).await,
                None => self.once(command).await,
            };
            answers.push(answer);
        }
        (self.name, answers)
    }

    /// Runs a command. Retries it once if etcd logs that it has dropped the change.
    async fn once(&mut self, command: &str) -> String {
        let dropped = self.dropped_changes();
        let answer = self.step(command).await;
        match self.dropped_changes() > dropped {
            true => self.step(command).await,
            false => answer,
        }
    }

    fn dropped_changes(&self) -> usize {
        let logs = self.cluster.members.iter().map(Member::log);
        logs.map(|log| log.matches(DROPPED).count()).sum()
    }

    async fn repeat(&mut self, command: &str, expected: &str) -> String {
        let deadline = clock::now() + LIMIT;
        loop {
            let answer = self.step(command).await;
            if answer == expected || clock::now() >= deadline {
                return answer;
            }
            clock::sleep(PAUSE).await;
        }
    }

    async fn step(&mut self, command: &str) -> String {
        let words: Vec<&str> = command.split(' ').collect();
        let number = words.get(1).and_then(|name| name.strip_prefix('m'));
        let index = number.map_or(MEMBERS, |number| {
            number.parse::<usize>().expect("a member") - 1
        });
        let id = self.ids.get(index).copied().unwrap_or(NOBODY);
        let url = |index: usize| peer_url(&self.cluster.members[index]);
        let client = self.cluster.members[0].client().clone();
        let answer = match *words {
            ["start", _] => return self.start(index).await,
            ["stop", _] => {
                self.cluster.members[index].stop().await;
                return String::new();
            }
            ["add" | "add-learner", _] => {
                let request = MemberAddRequest {
                    peer_ur_ls: vec![url(index)],
                    is_learner: words[0] == "add-learner",
                };
                let added = client.call(request).await;
                added.map(|added| self.ids[index] = added.member.expect("the new member").id)
            }
            ["remove", _] => client.call(MemberRemoveRequest { id }).await.map(drop),
            ["promote", _] => client.call(MemberPromoteRequest { id }).await.map(drop),
            ["update", _, other] => {
                let other = other[1..].parse::<usize>().expect("a member") - 1;
                let peer_ur_ls = vec![url(other)];
                client
                    .call(MemberUpdateRequest { id, peer_ur_ls })
                    .await
                    .map(drop)
            }
            ["downgrade", action, version] => {
                let action = match action {
                    "validate" => DowngradeAction::Validate,
                    "enable" => DowngradeAction::Enable,
                    _ => DowngradeAction::Cancel,
                };
                let request = DowngradeRequest {
                    action: action.into(),
                    version: version.to_owned(),
                };
                client.call(request).await.map(|answer| {
                    assert_eq!(answer.version, "3.5.0");
                })
            }
            ["list"] => {
                let list = client.call(MemberListRequest { linearizable: true }).await;
                return list.map_or_else(show, |list| self.describe(&list.members));
            }
            _ => panic!("unknown command: {command}"),
        };
        answer.map_or_else(show, |()| "ok".to_owned())
    }

    /// Starts a member. All except the first one join its cluster.
    async fn start(&mut self, index: usize) -> String {
        let name = |index: usize| format!("m{}", index + 1);
        let members = match index {
            0 => format!("m1={}", peer_url(&self.cluster.members[0])),
            _ => {
                // etcd answers a linearizable request only after the second member has started.
                let request = MemberListRequest {
                    linearizable: false,
                };
                let list = self.cluster.members[0].client().call(request).await;
                let known = list.expect("the first member answers").members;
                let known = known.iter().map(|member| {
                    let known = self.ids.iter().position(|id| *id == member.id);
                    let known = known.expect("a member of this test");
                    format!("{}={}", name(known), member.peer_ur_ls[0])
                });
                known.collect::<Vec<_>>().join(",")
            }
        };
        let state = if index == 0 { "new" } else { "existing" };
        let flags = [
            format!("--initial-cluster={members}"),
            format!("--initial-cluster-state={state}"),
        ];
        let member: &mut Member = &mut self.cluster.members[index];
        member.add_flags(&flags.each_ref().map(String::as_str));
        member.start();
        let client = self.cluster.members[0].client();
        let id = eventually("the member is listed as started", LIMIT, async || {
            let list = client.member_list().await?;
            let own = list.iter().find(|member| member.name == name(index));
            own.map(|own| own.id).ok_or(Seen::from(format!("{list:?}")))
        });
        self.ids[index] = id.await;
        String::new()
    }

    /// Lists the members in the order of their numbers.
    fn describe(&self, members: &[pb::Member]) -> String {
        let describe = |(number, id): (usize, &u64)| {
            let member = members.iter().find(|member| member.id == *id)?;
            let kind = if member.is_learner {
                "learner"
            } else {
                "voter"
            };
            let state = if member.name.is_empty() {
                "unstarted"
            } else {
                "started"
            };
            Some(format!("m{number} {state} {kind}"))
        };
        let members = (1..).zip(&self.ids).filter_map(describe);
        members.collect::<Vec<_>>().join(", ")
    }
}

fn peer_url(member: &Member) -> String {
    format!("http://127.0.0.1:{}", member.peer_port())
}

fn show(status: Status) -> String {
    let text = status.message().trim_start_matches("etcdserver: ");
    format!("{:?}: {text}", status.code())
}
