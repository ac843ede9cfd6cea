//! The operator of members with `--generation`.

use std::{sync::Arc, time::Duration};

use madsim::time::{sleep, timeout};
use quorate_config::GenerationConfig;
use quorate_net::{Channel, ChannelOptions};

use super::{Setup, roster::POLL};
use crate::{
    cluster::{Cluster, client_addr},
    history::{FIRST_LINEAGE, GenerationEvent, ProcessEvent, Told},
    plan::{Stream, Target},
    recorder::Recorder,
};

/// How often members that have halted are started again.
const RESTART_INTERVAL: Duration = Duration::from_millis(500);

/// The limits for `/readyz`.
const PAGE_BYTES_MAX: usize = 4096;
const PAGE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(super) struct Generations {
    cluster: Arc<Cluster>,
    recorder: Recorder,
    /// Whether this operator always adds `accept-loss` to a survivor. It does in half of the seeds.
    accepts_loss: bool,
}

impl Generations {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            cluster: setup.cluster.clone(),
            recorder: setup.recorder.clone(),
            accepts_loss: Stream::new(setup.plan.seed, "accept-loss").chance(50),
        }
    }

    /// Starts members that have halted with the same flags, as Kubernetes does.
    pub(super) async fn supervise(self) {
        loop {
            sleep(RESTART_INTERVAL).await;
            for (number, member) in self.cluster.members().filter(|it| it.1.is_down()) {
                self.recorder.process(number, ProcessEvent::StartsAgain);
                member.start_again();
            }
        }
    }

    pub(super) async fn set(
        &self,
        target: Target,
        number: u32,
        survivor: Option<u64>,
        down: Duration,
    ) {
        let flag = match (number, survivor) {
            (1, _) => "1".to_owned(),
            (_, None) => format!("{number} empty"),
            (_, Some(survivor)) if self.accepts_loss => {
                format!("{number} survivor=n{survivor} accept-loss")
            }
            (_, Some(survivor)) => format!("{number} survivor=n{survivor}"),
        };
        let wanted = flag.parse().expect("valid plans produce valid flags");
        self.restart(self.cluster.resolve(target), wanted, down)
            .await;
    }

    /// A member that is down gets the flag at its next start.
    async fn restart(&self, number: u64, wanted: GenerationConfig, down: Duration) {
        let member = self.cluster.member(number);
        self.recorder.note(format!(
            "n{number} gets the generation \"{}\"",
            wanted.generation
        ));
        member.set_generation(wanted);
        if member.kill() {
            sleep(down).await;
            self.recorder.process(number, ProcessEvent::StartsAgain);
            member.restart();
        }
    }

    async fn set_all(&self, wanted: GenerationConfig) {
        for (number, member) in self.cluster.members() {
            if member.generation().generation != wanted.generation {
                self.restart(number, wanted.clone(), Duration::ZERO).await;
            }
        }
    }

    /// Reads on `/readyz` whether a survivor names a member with a newer log.
    async fn advised_survivor(&self) -> Option<GenerationConfig> {
        for (number, _) in self.cluster.members() {
            let channel = Channel::new(
                client_addr(number, FIRST_LINEAGE),
                ChannelOptions::for_clients(),
            );
            let page = channel
                .page_or_refusal("/readyz", PAGE_BYTES_MAX, Some(PAGE_TIMEOUT))
                .await;
            let text = page
                .map(|it| String::from_utf8_lossy(it.body()).into_owned())
                .unwrap_or_default();
            if let Some((_, advice)) = text.split_once("to keep them, set the generation to \"") {
                return advice.split('"').next()?.parse().ok();
            }
        }
        None
    }

    /// Gives all members the newest generation that a flag or a volume has, as their messages demand, and waits
    /// until they serve. So after a complete rollback that was in time, the flags stay as they are.
    pub(super) async fn settle(&self, bound_ms: u64) {
        let members = || self.cluster.members().map(|(_, member)| member);
        // Among equal numbers, the last one is taken, so that a record prevails.
        let known = members()
            .map(|it| it.generation())
            .chain(members().map(|it| it.begun()));
        let newest = known.max_by_key(|it| it.generation.number);
        let newest = newest.expect("valid plans have members");
        let accepts_loss = self.accepts_loss && newest.generation.source.contains("survivor");
        self.set_all(GenerationConfig {
            accepts_loss,
            ..newest
        })
        .await;
        for (number, _) in self.cluster.members() {
            let is_due = GenerationEvent::IsDue { bound_ms };
            self.recorder.told(number, Told::Generation(is_due));
        }
        // The first write may belong to an earlier read.
        let goals: Vec<u64> = members().map(|it| it.writes() + 2).collect();
        let served = async {
            while members().zip(&goals).any(|(it, goal)| it.writes() < *goal) {
                sleep(POLL).await;
                if let Some(advised) = self.advised_survivor().await {
                    self.set_all(advised).await;
                }
            }
        };
        // The oracle reports a member that is late.
        let _ = timeout(Duration::from_millis(bound_ms), served).await;
    }
}
