//! Implements openraft's log storage with [`quorate_storage::Log`].

use std::{
    fmt::Debug,
    io,
    ops::{Bound, RangeBounds},
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use futures_util::{Stream, stream};
use openraft::{
    LogState, OptionalSend, RaftLogReader,
    storage::{IOFlushed, RaftLogStorage},
};
use prost::Message as _;
use quorate_ids::Term;
use quorate_probe::probe;
use quorate_proto::peer;
use quorate_storage::{Checkpoints, CommittedEntry, Log, LogPosition, Pace, Progress, Storage};
use tokio::sync::oneshot;

use super::{
    convert,
    term_edges::TermEdges,
    types::{Entry, LogId, TypeConfig, Vote},
    voting::Voting,
};

#[cfg(test)]
#[cfg(not(madsim))]
pub(super) mod tests;

/// Maximum size of the entries in one step of a replay. A larger entry is replayed alone.
pub(super) const READ_BYTES_MAX: usize = 1 << 20;

/// Maximum size of the entries in one append request. A larger entry is sent alone. A follower acknowledges only whole
/// requests, so on a slow link, the first entry of a large request would wait for all others.
const APPEND_BYTES_MAX: usize = 256 << 10;

/// The log as Raft writes and reads it. Clones share everything.
#[derive(Clone)]
pub struct LogStore {
    log: Log,
    pub(super) checkpoints: Checkpoints,
    pub(super) term_edges: TermEdges,
    state: Arc<Mutex<State>>,
    voting: Voting,
}

/// Data that openraft has written and reads back. It is kept in memory because reading it must
/// never wait for the disk.
#[derive(Clone, Copy, Default)]
struct State {
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    /// Index up to which entries are really removed. See [`LogStore::purge`].
    removed: Option<u64>,
    last: Option<LogId>,
    /// The last appended entry that is durable. It may have been truncated since.
    durable: Option<LogId>,
}

impl LogStore {
    /// Creates the store for a log that was just opened.
    pub(super) fn new(storage: &Storage) -> io::Result<Self> {
        let recovered = &storage.recovered;
        let vote = decode_vote(recovered.vote.as_ref())?;
        let purged = recovered.purged.map(convert::position_to_log_id);
        let last = recovered.last.map(convert::position_to_log_id);
        // The committed position is written lazily. The log limits it to durable entries.
        let committed = recovered.committed.map(convert::position_to_log_id);
        let state = State {
            vote,
            committed,
            purged,
            removed: purged.map(|purged| purged.index),
            last,
            durable: None,
        };
        Ok(Self {
            log: storage.log.clone(),
            checkpoints: storage.checkpoints.clone(),
            term_edges: TermEdges::default(),
            state: Arc::new(Mutex::new(state)),
            voting: Voting::default(),
        })
    }

    /// Returns the copy of the vote, if it is newer than the one in the log.
    pub(super) fn lost_vote(&self, storage: &Storage) -> io::Result<Option<Vote>> {
        let copy = decode_vote(storage.recovered.vote_copy.as_ref())?;
        Ok(copy.filter(|_| copy > self.saved_vote()))
    }

    /// Saves the newer vote again if the log and the copy differ. Call this before the vote is used.
    pub(super) async fn align_votes(&mut self, storage: &Storage) -> io::Result<()> {
        let (logged, copy) = (&storage.recovered.vote, &storage.recovered.vote_copy);
        match self.lost_vote(storage)?.or(self.saved_vote()) {
            Some(vote) if copy.is_some() && copy != logged => self.save_vote(&vote).await,
            _ => Ok(()),
        }
    }

    fn with_state<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        f(&mut self.state.lock().expect("no holder of this lock panics"))
    }

    /// Returns the term of the saved vote and the last log position, which may not be durable yet. That is never less
    /// than what this member has acknowledged, unless its data directory was reset to an earlier state.
    pub fn progress(&self) -> Progress {
        let (vote, last) = self.with_state(|state| (state.vote, state.last));
        // A snapshot is durable before it replaces the log.
        let checkpoint = self.checkpoints.latest().map(|latest| latest.position);
        Progress {
            term: vote.as_ref().map_or(Term(0), convert::term_of_vote),
            last: last.as_ref().map(convert::log_position).max(checkpoint),
        }
    }

    /// Returns the last entry of the log that is known to be committed, and that of the newest checkpoint. They can
    /// contradict each other if the checkpoint was fetched from a member whose log could not be compared.
    pub(super) fn committed(&self) -> [Option<LogPosition>; 2] {
        let logged = self.with_state(|state| state.committed);
        let checkpoint = self.checkpoints.latest().map(|latest| latest.position);
        [logged.as_ref().map(convert::log_position), checkpoint]
    }

    /// Returns the committed entry with this index. If that is unknown or purged, returns the nearest one.
    pub(super) async fn committed_near(&self, index: u64) -> io::Result<Option<CommittedEntry>> {
        let [logged, checkpoint] = self.committed();
        let range = index..logged.map_or(0, |it| it.index + 1);
        let entries = match range.is_empty() {
            true => Vec::new(),
            false => self.log.read(range, 0).await?,
        };
        let first = entries.first().map(CommittedEntry::from);
        Ok(first.or(logged.max(checkpoint).map(CommittedEntry::from)))
    }

    /// Returns the last durable entry of `term`, in which this member must lead. Such entries are
    /// not truncated.
    pub(super) fn durable_in(&self, term: Term) -> Option<LogId> {
        let durable = self.with_state(|state| state.durable);
        durable.filter(|durable| convert::term_of(durable) == term)
    }

    /// See [`Log::last_before`].
    pub(super) fn last_before(&self, bytes: u64) -> Option<u64> {
        self.log.last_before(bytes)
    }

    pub(super) fn pace(&self) -> &Pace {
        self.log.pace()
    }

    pub(super) fn voting(&self) -> &Voting {
        &self.voting
    }

    /// Returns the term of the durable vote. This member has not helped to elect a leader of a later
    /// term, nor acknowledged its entries.
    pub fn saved_term(&self) -> Term {
        let vote = self.saved_vote();
        vote.as_ref().map_or(Term(0), convert::term_of_vote)
    }

    /// Whether this member has ever had a leader or been one. If not, its log contains at most the
    /// initial entry of a founding member.
    pub fn has_had_leader(&self) -> bool {
        self.progress().last.is_some_and(|last| last.index > 0)
    }

    /// Returns the durable vote.
    pub(super) fn saved_vote(&self) -> Option<Vote> {
        self.with_state(|state| state.vote)
    }

    pub(super) async fn read(
        &self,
        start: u64,
        end: u64,
        bytes_max: usize,
    ) -> io::Result<Vec<Entry>> {
        let entries = self.log.read(start..end, bytes_max).await?;
        entries
            .into_iter()
            .map(|entry| Ok(convert::entry_from_log(entry)?))
            .collect()
    }

    /// Writes the first entry of the log. Returns when it is durable.
    pub(super) async fn write(&mut self, entry: Entry) -> io::Result<()> {
        let last = Some(entry.log_id);
        debug_assert!(
            self.with_state(|state| state.last) < last,
            "the log only grows here"
        );
        let (done, written) = oneshot::channel();
        let on_durable = Box::new(|result| drop(done.send(result)));
        let entries = vec![convert::entry_to_log(entry)];
        self.log.append(entries, on_durable).await?;
        written.await.map_err(io::Error::other)??;
        self.with_state(|state| state.last = last);
        Ok(())
    }

    /// Like [`indexes`], but ends with the log.
    fn bounds(&self, range: &impl RangeBounds<u64>) -> (u64, u64) {
        let (start, end) = indexes(range);
        let next = self
            .with_state(|state| state.last)
            .map_or(0, |last| last.index + 1);
        (start, end.min(next))
    }
}

/// Returns the first index of `range`, and the one after its last.
fn indexes(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let start = match range.start_bound() {
        Bound::Included(&start) => start,
        Bound::Excluded(&before) => before + 1,
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(&last) => last + 1,
        Bound::Excluded(&end) => end,
        Bound::Unbounded => u64::MAX,
    };
    (start, end)
}

fn decode_vote(bytes: Option<&Bytes>) -> io::Result<Option<Vote>> {
    let Some(bytes) = bytes else { return Ok(None) };
    let wire = peer::Vote::decode(bytes.as_ref()).map_err(io::Error::other)?;
    Ok(Some(convert::vote_from_wire(Some(wire))?))
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        let (start, end) = self.bounds(&range);
        self.read(start, end, usize::MAX).await
    }

    /// Used for replication.
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.read(start, end, APPEND_BYTES_MAX).await
    }

    /// Used to apply entries. Reads the log in parts, because a large log may not fit into memory.
    /// Fails at a missing entry: openraft would count it as applied.
    async fn entries_stream<RB>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = io::Result<Entry>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (start, end) = indexes(&range);
        let piece = (self.clone(), start, Vec::new().into_iter());
        Box::pin(stream::try_unfold(
            piece,
            move |(store, next, mut ready)| async move {
                if let Some(entry) = ready.next() {
                    return Ok(Some((entry, (store, next, ready))));
                }
                if next >= end {
                    return Ok(None);
                }
                let entries = store.read(next, end, READ_BYTES_MAX).await?;
                let is_read = entries.first().is_some_and(|it| it.log_id.index == next);
                debug_assert!(is_read, "Raft applies only entries that the log has");
                if !is_read {
                    let missing = format!("the log lacks the committed entry {}", next + 1);
                    return Err(io::Error::other(missing));
                }
                let next = next + entries.len() as u64;
                let mut ready = entries.into_iter();
                Ok(ready.next().map(|entry| (entry, (store, next, ready))))
            },
        ))
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.with_state(|state| state.vote))
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let state = self.with_state(|state| *state);
        Ok(LogState {
            last_purged_log_id: state.purged,
            last_log_id: state.last,
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let bytes = convert::vote_to_wire(vote).encode_to_vec();
        probe!(VoteCast);
        let pending = self.voting.begin();
        self.log.save_vote(bytes.into()).await?;
        self.with_state(|state| state.vote = Some(*vote));
        pending.saved();
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        if let Some(log_id) = committed {
            self.log.save_committed(convert::log_position(&log_id));
        }
        self.with_state(|state| state.committed = committed);
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.with_state(|state| state.committed))
    }

    async fn append<I>(&mut self, entries: I, done: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = entries
            .into_iter()
            .map(convert::entry_to_log)
            .collect::<Vec<_>>();
        let last = entries
            .last()
            .map(|entry| convert::log_id(Term(entry.term), entry.index));
        // Not the whole store: the log keeps this callback, and would then keep itself and its files open.
        let state = self.state.clone();
        let on_durable = move |result: io::Result<()>| {
            if result.is_ok() {
                state.lock().expect("no holder of this lock panics").durable = last;
            }
            done.io_completed(result);
        };
        self.log.append(entries, Box::new(on_durable)).await?;
        if last.is_some() {
            self.with_state(|state| state.last = last);
        }
        Ok(())
    }

    async fn truncate_after(&mut self, last_kept: Option<LogId>) -> io::Result<()> {
        let last = last_kept.map(|log_id| log_id.index);
        probe!(SnapshotContradictsLog if self.checkpoints.latest().map(|it| it.position.index) > last);
        self.log.truncate_after(last)?;
        self.with_state(|state| state.last = last_kept.or(state.purged));
        Ok(())
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        // Keep the entries since the older checkpoint, in case the newer one is damaged. But if the
        // log ends before `upto`, a snapshot from the leader has replaced it. This compares
        // indexes, not log ids: uncommitted entries of a former leader may have a newer term than
        // the last entry of the snapshot.
        let index = |log_id: Option<LogId>| log_id.map(|log_id| log_id.index);
        let superseded = self.with_state(|state| index(state.last) < Some(upto.index));
        let kept = self
            .checkpoints
            .purgeable()
            .filter(|kept| kept.index < upto.index);
        let removed = match kept {
            Some(kept) if !superseded => kept,
            _ => convert::log_position(&upto),
        };
        // After a repair, the log begins later than the older checkpoint.
        if self.with_state(|state| state.removed) < Some(removed.index) {
            self.log.purge(removed)?;
        }
        self.with_state(|state| {
            state.removed = state.removed.max(Some(removed.index));
            state.purged = Some(upto);
            if superseded {
                state.last = Some(upto);
            }
        });
        Ok(())
    }
}
