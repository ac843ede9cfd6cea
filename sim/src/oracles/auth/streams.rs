//! Checks permissions for watches and for observations of elections. A stream needs its permission
//! when it is created, and gets nothing that is committed after it has lost that permission. Only such a loss may end it.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::kv::{KeyRange, KeyValue};

use super::{Judge, Stages, Token, rights::Needed, who};
use crate::{
    history::{History, Observation, Text, WatchEnd, What, below},
    oracles::Finding,
};

/// A requested stream.
struct Asked {
    /// Description for messages.
    what: String,
    keys: KeyRange,
    member: u64,
    at_ns: u64,
    record: usize,
    /// The login that returned the client's token.
    login: Option<u64>,
    /// Whether the client has created another watch with this token at this member, which may be on the same gRPC stream.
    may_share_stream: bool,
    /// The stages at which the member may have created it; `None` until the client has heard of that.
    created: Option<Stages>,
}

#[derive(Default)]
struct Streams {
    logins: BTreeMap<u64, u64>,
    watches: BTreeMap<u64, Asked>,
    /// Requests to observe elections, by client. Each client has at most one.
    observing: BTreeMap<u64, Asked>,
}

impl Judge<'_> {
    pub(super) fn check_streams(&self, history: &History) -> Result<(), Finding> {
        let mut streams = Streams::default();
        for (record, entry) in history.records().iter().enumerate() {
            streams.note(record, entry.at_ns, &entry.what);
            match &entry.what {
                What::WatchCreated { watch, .. } => {
                    // Watches only require the permission in the member's own state.
                    if let Some(asked) = streams.watches.get_mut(watch) {
                        let stages = self.met_at(asked.member, asked.at_ns, entry.at_ns);
                        self.check_set_up(asked, stages, record)?;
                    }
                }
                What::WatchEvents { watch, events, .. } => {
                    if let Some((asked, last)) = streams.watches.get(watch).zip(events.last()) {
                        self.check_event(asked, last.mod_revision(), record)?;
                    }
                }
                What::WatchEnd {
                    watch,
                    why: WatchEnd::Denied,
                } => {
                    if let Some(asked) = streams.watches.get(watch) {
                        self.check_denied(asked, entry.at_ns, record)?;
                    }
                }
                What::Observes {
                    client,
                    seen: Observation::Hears { kv, .. },
                } => {
                    if let Some(asked) = streams.observing.get_mut(client) {
                        if asked.created.is_none() {
                            let stages = self.met_between(asked.at_ns, entry.at_ns);
                            self.check_set_up(asked, stages, record)?;
                        }
                        self.check_heard(asked, kv, entry.at_ns, record)?;
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn met_between(&self, since_ns: u64, end_ns: u64) -> Stages {
        self.timeline.floor(since_ns)..=self.timeline.newest(end_ns)
    }

    fn token_of(&self, asked: &Asked) -> Option<&Token<'_>> {
        self.token(asked.login)
    }

    fn check_set_up(
        &self,
        asked: &mut Asked,
        mut stages: Stages,
        record: usize,
    ) -> Result<(), Finding> {
        asked.created = Some(stages.clone());
        let (token, needed) = (self.token_of(asked), Needed::to_read(&asked.keys));
        if stages.any(|stage| self.passes(stage, token, &needed)) {
            return Ok(());
        }
        let text = format!(
            "{} was created for {}, who lacked the permission",
            asked.what,
            who(token)
        );
        Finding::err(text, [asked.record, record])
    }

    /// For each stage at which the member may have created a watch, returns the first later stage without its
    /// permission, or `usize::MAX`. A deleted user never comes back. While authentication is disabled, the token is
    /// ignored, so the watch has a user only if its gRPC stream has shown that user before.
    fn losses(&self, asked: &Asked) -> Vec<usize> {
        let (token, needed) = (self.token_of(asked), Needed::to_read(&asked.keys));
        let loss = |created: usize, is_known: bool| {
            let is_enabled = self.timeline.get(created).rights.enabled();
            let mut user = token.filter(|_| is_enabled || is_known).map(|it| it.user);
            let mut later = self.timeline.after(created);
            let lost = later.find(|(_, stage)| {
                user.take_if(|it| stage.deletes(it));
                stage.rights.enabled() && !user.is_some_and(|it| stage.rights.allow(it, &needed))
            });
            lost.map_or(usize::MAX, |(number, _)| number)
        };
        let stages = asked.created.clone().into_iter().flatten();
        stages
            .filter(|it| self.passes(*it, token, &needed))
            .flat_map(|it| [loss(it, false), loss(it, asked.may_share_stream)])
            .collect()
    }

    /// The stage in which a revision was committed, if the history records that.
    fn stage_of(&self, revision: i64) -> Option<usize> {
        Some(self.timeline.at_index(self.log.index_of(revision)?))
    }

    fn check_event(&self, asked: &Asked, revision: i64, record: usize) -> Result<(), Finding> {
        let stages = self
            .losses(asked)
            .into_iter()
            .max()
            .zip(self.stage_of(revision));
        match stages {
            Some((lost, committed)) if lost <= committed => {
                self.accuse_of_leak(asked, revision, lost, record)
            }
            _ => Ok(()),
        }
    }

    /// An observer reads the keys again for each new leader. So it may hear any value that it could have read at some time.
    fn check_heard(
        &self,
        asked: &Asked,
        kv: &KeyValue,
        at_ns: u64,
        record: usize,
    ) -> Result<(), Finding> {
        let Some(committed) = self.stage_of(kv.mod_revision) else {
            return Ok(());
        };
        let (token, needed) = (
            self.token_of(asked),
            Needed::to_read(&KeyRange::Key(kv.key.clone())),
        );
        let mut since = committed..=self.timeline.newest(at_ns);
        match since.all(|stage| self.may_be_denied(&(stage..=stage), token, &needed)) {
            true => self.accuse_of_leak(asked, kv.mod_revision, committed, record),
            false => Ok(()),
        }
    }

    fn accuse_of_leak(
        &self,
        asked: &Asked,
        revision: i64,
        lost: usize,
        record: usize,
    ) -> Result<(), Finding> {
        let (what, who) = (&asked.what, who(self.token_of(asked)));
        let text = format!(
            "{what} delivered revision {revision} to {who}, who had lost the permission before"
        );
        Finding::err(
            text,
            [asked.record, record]
                .into_iter()
                .chain(self.timeline.get(lost).record),
        )
    }

    fn check_denied(&self, asked: &Asked, end_ns: u64, record: usize) -> Result<(), Finding> {
        let met = self.met_between(asked.at_ns, end_ns);
        let (token, needed) = (self.token_of(asked), Needed::to_read(&asked.keys));
        let is_right = match asked.created {
            None => self.may_be_denied(&met, token, &needed),
            Some(_) => self.losses(asked).iter().any(|lost| lost <= met.end()),
        };
        if is_right {
            return Ok(());
        }
        let text = format!(
            "{} was denied to {}, who had the permission",
            asked.what,
            who(token)
        );
        Finding::err(text, [asked.record, record])
    }
}

impl Streams {
    fn note(&mut self, record: usize, at_ns: u64, what: &What) {
        match what {
            What::Token { client, login } => match login {
                Some(login) => _ = self.logins.insert(*client, *login),
                None => _ = self.logins.remove(client),
            },
            What::WatchOpen(watch) => {
                let login = self.logins.get(&watch.client).copied();
                let mut created = self.watches.values().filter(|it| it.created.is_some());
                let asked = Asked {
                    what: format!("watch{}", watch.watch),
                    keys: watch.keys.clone(),
                    member: watch.member,
                    at_ns,
                    record,
                    login,
                    may_share_stream: created
                        .any(|it| (it.login, it.member) == (login, watch.member)),
                    created: None,
                };
                self.watches.insert(watch.watch, asked);
            }
            What::Observes { client, seen } => self.observe(record, at_ns, *client, seen),
            _ => {}
        }
    }

    fn observe(&mut self, record: usize, at_ns: u64, client: u64, seen: &Observation) {
        match seen {
            Observation::Begins { member, name } => {
                let asked = Asked {
                    what: observation(client, name),
                    keys: below(name),
                    member: *member,
                    at_ns,
                    record,
                    login: self.logins.get(&client).copied(),
                    may_share_stream: false,
                    created: None,
                };
                self.observing.insert(client, asked);
            }
            Observation::Hears { .. } => {}
            Observation::Stops { .. } => _ = self.observing.remove(&client),
        }
    }
}

fn observation(client: u64, name: &Bytes) -> String {
    format!("the observation of {} by c{client}", name.text())
}
