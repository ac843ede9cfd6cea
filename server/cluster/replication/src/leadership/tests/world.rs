//! The surroundings of member 1, as a script sets them. Other members act every 100 ms, and answer probes at once.

use std::{collections::BTreeMap, mem, time::Duration};

use quorate_ids::{Index, MemberId, Term};
use quorate_proto::peer::{Candidacy, Neighbour};
use quorate_runtime::clock::Instant;
use quorate_storage::LogPosition;

use crate::leadership::{notices::Notice, *};

pub(super) const OWN: MemberId = MemberId(1);
const ROUND: Duration = Duration::from_millis(100);

/// The settings of member 1. Those that begin with `*.` are the defaults for `2.`, `3.` and so on.
const DEFAULTS: &str = "voters=3 priority=1 term=2 leader=none candidate=no diverged=no called=yes last=10 \
    committed=10 applied=10 saving-vote=no computing=no sync=1ms write-hangs=0s failed-snapshots=0 inflow=no fit=yes trouble=none \
    sends=yes leader-committed=10 leader-applied=10 majority-sync=1ms port=open probes=end print=changes \
    *.answers=yes *.sync=1ms *.cut-off=no *.priority=1 *.fit=yes *.stored=all *.inflow=no *.can-store=yes \
    *.pre-vote=no *.last=10 *.reaches=all";

pub(super) struct World {
    pub(super) machine: Machine,
    pub(super) now: Instant,
    /// What the machine has done, with the facts that it had.
    pub(super) actions: Vec<(Instant, Action, Facts)>,
    settings: BTreeMap<String, String>,
    /// The part of the facts that has a history.
    facts: Facts,
    rounds: u64,
    output: Vec<String>,
    /// The parts of the status that were printed last.
    shown: [String; 3],
    jitter: fn(Duration) -> Duration,
}

fn duration(text: &str) -> Duration {
    match text.strip_suffix("ms") {
        Some(ms) => Duration::from_millis(ms.parse().unwrap()),
        None => Duration::from_secs_f64(text.trim_end_matches('s').parse().unwrap()),
    }
}

fn pairs(text: &str) -> impl Iterator<Item = (String, String)> {
    let pairs = text
        .split_whitespace()
        .map(|it| it.split_once('=').unwrap());
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned()))
}

fn position(entry_index: u64) -> Option<LogPosition> {
    let index = entry_index - 1;
    Some(LogPosition { term: 1, index })
}

impl World {
    pub(super) fn new(jitter: fn(Duration) -> Duration) -> Self {
        Self::with_priority(jitter, 1)
    }

    fn with_priority(jitter: fn(Duration) -> Duration, priority: u32) -> Self {
        let options = Options {
            member_id: OWN,
            heartbeat_interval: ROUND,
            election_timeout: Duration::from_secs(1),
            priority,
            probation: Duration::from_secs(5),
            jitter,
        };
        // Not the start of the clock, before which there is no time.
        let now = Self::origin();
        Self {
            machine: Machine::new(options, now),
            now,
            actions: Vec::new(),
            settings: pairs(DEFAULTS).collect(),
            facts: Facts::default(),
            rounds: 0,
            output: Vec::new(),
            shown: ["no leader", "calls its leader", "disk is sound"].map(str::to_owned),
            jitter,
        }
    }

    fn origin() -> Instant {
        Instant::START + Duration::from_secs(1_000)
    }

    /// Returns the lines that the command prints.
    pub(super) fn execute(&mut self, line: &str) -> Vec<String> {
        let (command, rest) = line.split_once(' ').unwrap_or((line, ""));
        let id = || MemberId(rest.parse().unwrap());
        let term = Term(self.number("term"));
        match command {
            "start" => {
                let priority = pairs(rest).find(|it| it.0 == "priority");
                *self = Self::with_priority(
                    self.jitter,
                    priority.map_or(1, |it| it.1.parse().unwrap()),
                );
                self.set(rest);
            }
            "set" => self.set(rest),
            "wait" => self.wait(duration(rest)),
            "freeze" => {
                self.now += duration(rest);
                self.rounds = ((self.now - Self::origin()).as_millis() / ROUND.as_millis()) as u64;
            }
            "show" => self.output.push(self.show(rest)),
            "stream-opens" => self.record(Event::StreamOpened(term)),
            "stream-closes" => self.record(Event::StreamClosed(term)),
            "vote-saved-after" => self.facts.votes.saved = Some((self.now, duration(rest))),
            "shorter-candidate" => self.record(Event::ShorterCandidate),
            "better-candidate" => self.record(Event::BetterCandidate),
            "leader-was-slow" => self.record(Event::LeaderWasSlow(duration(rest))),
            "call-fails" => {
                self.facts.replication.entry(id()).or_default().failed_at = Some(self.now)
            }
            "append-times-out" => self.record(Event::AppendTimedOut(id())),
            "snapshot-sent" => self.record(Event::SnapshotSent(id())),
            "transfer-starts" => self.record(Event::TransferStarted(term)),
            "hand-over" => self.record(Event::HandOverEnded {
                has_failed: rest == "fails",
            }),
            "move-leader" => self.record(Event::OperatorMovesLeader),
            "stop" => self.record(Event::Stopping),
            _ => panic!("unknown command: {line}"),
        }
        self.drive(None);
        mem::take(&mut self.output)
    }

    fn set(&mut self, text: &str) {
        for (key, value) in pairs(text) {
            let general = key
                .split_once('.')
                .map_or(key.clone(), |it| format!("*.{}", it.1));
            assert!(
                self.settings.contains_key(&general),
                "unknown setting {key}"
            );
            self.settings.insert(key, value);
        }
    }

    fn get(&self, key: &str) -> &str {
        let general = || &self.settings[&format!("*.{}", key.split_once('.').unwrap().1)];
        self.settings.get(key).unwrap_or_else(general)
    }

    fn is(&self, key: &str) -> bool {
        self.get(key) == "yes"
    }

    fn number(&self, key: &str) -> u64 {
        self.get(key).parse().unwrap()
    }

    fn leader(&self) -> Option<MemberId> {
        self.get("leader").parse().ok().map(MemberId)
    }

    fn others(&self) -> impl Iterator<Item = u64> + use<> {
        2..=self.number("voters")
    }

    fn print(&mut self, text: &str) {
        let time = (self.now - Self::origin()).as_secs_f64();
        self.output.push(format!("{time:.3}s {text}"));
    }

    fn record(&mut self, event: Event) {
        let actions = self.machine.handle(self.now, event.clone());
        assert_eq!(actions, [], "{event:?} must not need the driver");
    }

    fn wait(&mut self, time: Duration) {
        let end = self.now + time;
        loop {
            let round_at = Self::origin() + ROUND * (self.rounds as u32 + 1);
            self.now = round_at.min(self.machine.next_deadline()).min(end);
            if self.now == round_at {
                self.rounds += 1;
                self.round();
            }
            self.drive(None);
            if self.now == end {
                return;
            }
        }
    }

    /// What the other members and the node do regularly.
    fn round(&mut self) {
        match self.leader() {
            Some(OWN) => self.others().for_each(|id| self.answer(id)),
            Some(_) if self.is("sends") => self.record(Event::Heard(LeaderRequest {
                term: Term(self.number("term")),
                is_from_replaced_leader: false,
                committed: Index(self.number("leader-committed")),
                applied: Index(self.number("leader-applied")),
                note: LeaderNote {
                    majority_sync: duration(self.get("majority-sync")),
                    commit_stall: Duration::ZERO,
                },
            })),
            _ => {}
        }
        self.facts.inflow_bytes += u64::from(self.is("inflow"));
        if self.rounds.is_multiple_of(2) {
            let troubles = [
                ("no-apply", Reason::NoApply),
                ("no-commit", Reason::NoCommit),
            ];
            let troubles = troubles
                .into_iter()
                .filter(|it| it.0 == self.get("trouble"));
            let reasons_to_hand_over = troubles.map(|it| it.1).collect();
            self.record(Event::Examined(Fitness {
                is_fit: self.is("fit"),
                reasons_to_hand_over,
            }));
        }
    }

    fn answer(&mut self, id: u64) {
        let key = |name| format!("{id}.{name}");
        if !self.is(&key("answers")) {
            return;
        }
        let report = Report {
            sync: duration(self.get(&key("sync"))),
            received_bytes: if self.is(&key("inflow")) {
                self.rounds
            } else {
                0
            },
            cannot_store: !self.is(&key("can-store")),
            is_cut_off: self.is(&key("cut-off")),
            candidacy: Candidacy {
                priority: self.number(&key("priority")) as u32,
                is_fit: self.is(&key("fit")),
                rest_ms: 0,
            },
        };
        let stored = Index(
            self.get(&key("stored"))
                .parse()
                .unwrap_or(self.number("last")),
        );
        let replication = self.facts.replication.entry(MemberId(id)).or_default();
        (replication.stored, replication.acknowledged_at) = (stored, Some(self.now));
        self.record(Event::Answered(MemberId(id), report));
    }

    fn facts(&mut self) -> Facts {
        let (term, leader) = (Term(self.number("term")), self.leader());
        if leader != Some(OWN) {
            self.facts.replication.clear();
        }
        let acknowledged = |id| self.facts.replication.get(&MemberId(id))?.acknowledged_at;
        let mut times: Vec<_> = self
            .others()
            .map(acknowledged)
            .chain([Some(self.now)])
            .collect();
        times.sort();
        Facts {
            term,
            leader,
            followed: leader.filter(|id| *id != OWN).map(|id| Leader { term, id }),
            leads: leader == Some(OWN),
            voters: (1..=self.number("voters")).map(MemberId).collect(),
            saved_term: term,
            is_candidate: self.is("candidate"),
            votes: Votes {
                pending: self.is("saving-vote").into(),
                ..self.facts.votes
            },
            last: position(self.number("last")),
            committed: Index(self.number("committed")),
            applied: Index(self.number("applied")),
            is_computing: self.is("computing"),
            quorum_acknowledged_at: times[(times.len() - 1) / 2],
            has_had_leader: self.number("last") > 1,
            has_diverged: self.is("diverged"),
            awaits_first_call: !self.is("called"),
            disk: DiskFacts {
                sync: Some(self.get("sync"))
                    .filter(|it| *it != "idle")
                    .map(duration),
                waiting: duration(self.get("write-hangs")),
                failed_snapshots: self.number("failed-snapshots"),
                ..DiskFacts::default()
            },
            ..self.facts.clone()
        }
    }

    /// One step of the driver, and those that follow at once.
    fn drive(&mut self, result: Option<ProbeResult>) {
        let facts = self.facts();
        self.record(Event::Observed(Box::new(facts.clone())));
        let events = result.map(Event::Probed).into_iter().chain([Event::Tick]);
        let actions: Vec<_> = events
            .flat_map(|it| self.machine.handle(self.now, it))
            .collect();
        assert!(
            self.machine.next_deadline() > self.now,
            "the driver would spin"
        );
        self.print_changes();
        for action in actions {
            self.actions.push((self.now, action.clone(), facts.clone()));
            self.perform(action);
        }
    }

    fn print_changes(&mut self) {
        let status = self.machine.status();
        let lines = [
            (status.leadership.leader)
                .map_or("no leader".to_owned(), |id| format!("leader {}", id.get())),
            if status.is_cut_off {
                "cut off from its leader"
            } else {
                "calls its leader"
            }
            .to_owned(),
            DiskTrouble::of(duration(self.get("write-hangs")), status.disk_slowness)
                .map_or("disk is sound".to_owned(), |it| it.to_string()),
        ];
        for (before, line) in mem::replace(&mut self.shown, lines.clone())
            .iter()
            .zip(lines)
        {
            // Not again only because a time in the text has changed.
            if before.split(':').next() != line.split(':').next() {
                self.print(&line);
            }
        }
    }

    fn perform(&mut self, action: Action) {
        let is_verbose = self.get("print") == "all";
        match action {
            Action::Heartbeat if is_verbose => self.print("heartbeat"),
            Action::Log(Notice::LeaderUnreachable(_)) => self.print("warn about the port"),
            Action::Log(Notice::SlownessFollowsLeader(_)) => {
                self.print("warn that every leader is slow")
            }
            Action::Heartbeat | Action::Log(_) => {}
            Action::Campaign => self.print("campaign"),
            Action::CampaignEarly(_) => self.print("campaign at once"),
            Action::Resign(term) => {
                self.print("resign");
                self.set(&format!("leader=none term={}", term.get() + 1));
                self.facts.votes.saved = Some((self.now, Duration::ZERO));
                self.drive(None);
            }
            Action::Transfer(HandOver { reason, to }) => {
                self.print(&format!("transfer to {} ({reason:?})", to.get()));
            }
            Action::Probe(probe) => {
                let (text, result) = self.ask(probe);
                if is_verbose {
                    self.print(text);
                }
                if self.get("probes") != "hang" {
                    self.drive(Some(result));
                }
            }
        }
    }

    fn ask(&self, probe: Probe) -> (&'static str, ProbeResult) {
        let of = |id: MemberId, name| self.get(&format!("{}.{name}", id.get()));
        match probe {
            Probe::Ports(leader) => {
                let is_answered = leader.is_none() || self.get("port") == "open";
                ("try the ports", ProbeResult::Ports { is_answered })
            }
            Probe::Dial(leader) => {
                let is_refused = self.get("port") == "refuses";
                ("dial the leader", ProbeResult::Dial { leader, is_refused })
            }
            Probe::PreVotes { term, voters, .. } => {
                let answering = voters.into_iter().filter(|id| of(*id, "answers") == "yes");
                let answers = answering.map(|member_id| PreVote {
                    rank: Rank {
                        last: position(of(member_id, "last").parse().unwrap()),
                        has_fast_disk: of(member_id, "priority") != "0",
                        member_id,
                    },
                    is_granted: of(member_id, "pre-vote") == "yes",
                });
                (
                    "ask for pre-votes",
                    ProbeResult::PreVotes {
                        term,
                        answers: answers.collect(),
                    },
                )
            }
            Probe::Links(voters) => {
                let neighbour = |id: &str| Neighbour {
                    member_id: id.parse().unwrap(),
                    has_sound_disk: true,
                    has_room: true,
                };
                let limited = voters.into_iter().filter(|id| of(*id, "reaches") != "all");
                let links =
                    limited.map(|id| (id, of(id, "reaches").split(',').map(neighbour).collect()));
                ("ask for links", ProbeResult::Links(links.collect()))
            }
        }
    }

    fn show(&self, what: &str) -> String {
        let (status, term) = (self.machine.status(), Term(self.number("term")));
        let grants = |is_early, has_shorter_log| {
            let request = PreVoteRequest {
                term: term.next(),
                own_term: term,
                is_early,
                has_shorter_log,
                is_granted_by_raft: !has_shorter_log,
            };
            self.machine.grants_pre_vote(self.now, &request)
        };
        match what.split_once(' ').unwrap_or((what, "")) {
            ("stalls", _) => format!("{:?}", status.stalls),
            ("yields", _) => self.machine.yields(self.now).to_string(),
            ("slow-leader-sync", _) => format!("{:?}", self.machine.slow_leader_sync()),
            ("leader-changes", _) => status.leader_changes.to_string(),
            ("successor", _) => format!("{:?}", status.successor.map(MemberId::get)),
            ("candidacy", _) => format!("{:?}", self.machine.report(self.now).candidacy),
            ("pre-votes", _) => {
                let [usual, early, shorter] = [
                    grants(false, false),
                    grants(true, false),
                    grants(true, true),
                ];
                format!("usual: {usual}, early: {early}, early with a shorter log: {shorter}")
            }
            ("connected", id) => {
                let since = status.followers[&MemberId(id.parse().unwrap())].connected_since;
                since.map_or("no".to_owned(), |at| format!("for {:?}", self.now - at))
            }
            ("retries", id) => {
                let id = MemberId(id.parse().unwrap());
                let allowed = |ms: &u64| {
                    self.machine
                        .may_send_snapshot(id, self.now + Duration::from_millis(*ms))
                };
                let (timeout, pause) = (
                    self.machine.append_timeout(id),
                    (0..60_000).find(allowed).unwrap(),
                );
                format!("append timeout {timeout:?}, next snapshot in {pause}ms")
            }
            _ => panic!("cannot show {what}"),
        }
    }
}
