//! Records what clients and members do into the history of a run.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use madsim::time::TimeHandle;
use quorate_core::auth::AuthRequest;
use quorate_runtime::Changes;

use self::messages::Call;
pub use self::messages::CallMessage;
use crate::{
    alerts::Scrape,
    history::{Beginning, FIRST_LINEAGE, History, Incident, LeaseChange, ProcessEvent, Told, What},
    run::Recording,
};

mod messages;

/// Writes the records of one lineage, and answers questions about it during the run. All recorders
/// of a run share the same history.
#[derive(Clone)]
pub struct Recorder {
    inner: Arc<Mutex<Inner>>,
    lineage: u64,
}

#[derive(Default)]
struct Inner {
    history: History,
    ops: u64,
    watches: u64,
    restores: u64,
    healed: bool,
    quiet: bool,
    lineages: BTreeMap<u64, Known>,
    /// The lineage of the last record, if there are several.
    last_lineage: Option<u64>,
    /// The lineage of each member that has left the first one.
    moved: BTreeMap<u64, u64>,
    recording: Recording,
    scrapes: Vec<Scrape>,
    calls: Vec<Call>,
    messages: u64,
    /// Numbers of the messages that have not arrived yet.
    on_their_way: BTreeMap<CallMessage, u64>,
}

/// What has happened in one lineage.
#[derive(Default)]
struct Known {
    /// The revision with which it began; 0 for the first lineage.
    inherited_revision: i64,
    /// Whether its clients are to stop, because it has no members any more.
    is_closed: bool,
    /// The members that have belonged to it.
    members: BTreeSet<u64>,
    /// Those that have been started.
    started: BTreeSet<u64>,
    /// Announces each new entry.
    commits: Arc<Changes>,
    /// What each entry did, by log index. Contains the entries that some member has applied.
    committed: BTreeMap<u64, What>,
    /// Changes of users and roles, by log index.
    auth_changes: BTreeMap<u64, AuthRequest>,
    /// Voters and other members after each change of the members.
    member_changes: BTreeMap<u64, (Vec<u64>, Vec<u64>)>,
    /// Leases that exist according to the log.
    leases: BTreeSet<i64>,
    /// Revision of the key space according to the log.
    revision: i64,
    /// Log index of the last entry that each member has applied.
    applied: BTreeMap<u64, u64>,
    /// Log index of the newest snapshot that each member has installed.
    installed: BTreeMap<u64, u64>,
    /// Member and next expected revision of each open watch.
    open_watches: BTreeMap<u64, (u64, i64)>,
    /// Greatest length so far of each queue of each member.
    fills: BTreeMap<(u64, &'static str), u64>,
}

impl Recorder {
    /// Creates the recorder of the first lineage. It also records what `recording` asks for.
    pub fn new(recording: Recording) -> Self {
        let inner = Inner {
            recording,
            lineages: BTreeMap::from([(FIRST_LINEAGE, Known::default())]),
            ..Inner::default()
        };
        Self {
            inner: Arc::new(Mutex::new(inner)),
            lineage: FIRST_LINEAGE,
        }
    }

    /// Returns the recorder of a further lineage.
    pub fn new_lineage(&self) -> Self {
        let lineages = &mut self.inner().lineages;
        let lineage = FIRST_LINEAGE + lineages.len() as u64;
        lineages.insert(lineage, Known::default());
        let inner = self.inner.clone();
        Self { inner, lineage }
    }

    /// Returns the recorder of the lineage to which a member belongs now.
    pub fn of_member(&self, member: u64) -> Self {
        let lineage = self.inner().moved.get(&member).copied();
        Self {
            inner: self.inner.clone(),
            lineage: lineage.unwrap_or(FIRST_LINEAGE),
        }
    }

    /// The number of this lineage.
    pub fn lineage(&self) -> u64 {
        self.lineage
    }

    /// Notes that a member belongs to this lineage from now on.
    pub fn adopt(&self, member: u64) {
        self.inner().moved.insert(member, self.lineage);
        self.known(|known| known.members.insert(member));
    }

    /// Whether a member belongs to this lineage, or did earlier.
    pub fn has_had(&self, member: u64) -> bool {
        self.known(|known| known.members.contains(&member))
    }

    /// Records that a process of a member begins.
    pub fn starts(&self, member: u64) {
        self.known(|known| known.started.insert(member));
        self.push(What::Started { member });
    }

    /// Whether a member has ever been started in this lineage.
    pub fn has_started(&self, member: u64) -> bool {
        self.known(|known| known.started.contains(&member))
    }

    /// Records a report of a member.
    pub fn told(&self, member: u64, told: Told) {
        self.push(What::Told { member, told });
    }

    /// Records the first state of this lineage, which has these leases.
    pub fn begins(&self, beginning: Beginning, leases: impl IntoIterator<Item = i64>) {
        self.known(|known| {
            known.inherited_revision = beginning.revision;
            known.revision = beginning.revision;
            known.leases.extend(leases);
        });
        self.push(What::Begins(beginning));
    }

    /// Records that a member has applied the entry that raises the revision of this restored or forced cluster.
    pub fn raises(&self, member: u64, revision: i64) {
        self.known(|known| known.inherited_revision = revision);
        self.told(member, Told::Raises(revision));
    }

    /// The revision with which this lineage began or to which it was raised, or 0. The oracles know no earlier ones.
    pub fn inherited_revision(&self) -> i64 {
        self.known(|known| known.inherited_revision)
    }

    /// Lets the clients of this lineage stop.
    pub fn close(&self) {
        self.known(|known| known.is_closed = true);
    }

    /// Whether the clients of this lineage are to stop, including watchers.
    pub fn is_closed(&self) -> bool {
        self.known(|known| known.is_closed)
    }

    /// Whether messages between members are recorded.
    pub fn records_messages(&self) -> bool {
        self.inner().recording.messages
    }

    /// Simulated times at which the metrics of the members are read, in milliseconds.
    pub fn metrics_at_ms(&self) -> Option<[u64; 2]> {
        self.inner().recording.metrics_at_ms
    }

    /// Adds the metrics of a member.
    pub fn scraped(&self, scrape: Scrape) {
        self.inner().scrapes.push(scrape);
    }

    /// Returns all metrics that were read.
    pub fn take_scrapes(&self) -> Vec<Scrape> {
        std::mem::take(&mut self.inner().scrapes)
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner
            .lock()
            .expect("no thread panics while it holds this lock")
    }

    fn known<T>(&self, with: impl FnOnce(&mut Known) -> T) -> T {
        with(self.inner().lineages.entry(self.lineage).or_default())
    }

    /// Adds a record with the current time.
    pub fn push(&self, what: What) {
        self.inner().push(self.lineage, what);
    }

    /// Records what an entry did. Skips reports that equal the first one: every member reports
    /// every entry.
    /// Returns whether the report was recorded.
    pub fn committed(&self, index: u64, entry: What) -> bool {
        let is_news = self.known(|known| known.commit(index, &entry));
        if is_news {
            self.push(entry);
        }
        is_news
    }

    /// Records what an entry did to users and roles. Skips reports that equal the first one.
    pub fn auth_changed(&self, index: u64, change: AuthRequest) {
        if self.known(|known| is_news(&mut known.auth_changes, index, &change)) {
            self.push(What::AuthChanged { index, change });
        }
    }

    /// Records the members after an entry that changed them. Skips reports that equal the first one.
    pub fn members_changed(&self, index: u64, voters: Vec<u64>, others: Vec<u64>) {
        let change = (voters, others);
        if self.known(|known| is_news(&mut known.member_changes, index, &change)) {
            let (voters, others) = change;
            self.push(What::Members {
                index,
                voters,
                others,
            });
        }
    }

    /// The voters after the last change of the members that any of them has applied.
    pub fn last_voters(&self) -> Vec<u64> {
        self.known(|known| {
            let last = known.member_changes.last_key_value();
            last.map_or_else(Vec::new, |(_, (voters, _))| voters.clone())
        })
    }

    /// Notes the last entry that a member has applied.
    pub fn applied(&self, member: u64, index: u64) {
        self.known(|known| known.applied.insert(member, index));
    }

    /// Notes that a member has replaced its state with a snapshot up to `index`.
    pub fn installed(&self, member: u64, index: u64) {
        self.known(|known| known.installed.insert(member, index));
    }

    /// Notes that a member starts from a checkpoint up to `index`. This may be a snapshot that it
    /// had received but not yet installed.
    pub fn starts_from(&self, member: u64, index: u64) {
        if index > self.known(|known| known.applied.get(&member).copied().unwrap_or(0)) {
            self.installed(member, index);
        }
    }

    /// Notes that a member has given up a damaged part of its log. As after a snapshot, it has only a checkpoint for the
    /// entries that it has applied so far.
    pub fn drops_old_log(&self, member: u64) {
        let applied = self.known(|known| known.applied.get(&member).copied());
        self.installed(member, applied.unwrap_or(0));
    }

    /// Whether a member has applied the entry at `index` since it last installed a snapshot. If so,
    /// its log contains the entries before it.
    pub fn has_got_to(&self, member: u64, index: u64) -> bool {
        self.known(|known| {
            let applied = known.applied.get(&member).copied().unwrap_or(0);
            let installed = known.installed.get(&member).copied().unwrap_or(0);
            installed < index && index <= applied
        })
    }

    /// Notes the current length of a member's queue, and returns its greatest length so far.
    pub fn fill(&self, member: u64, queue: &'static str, now: u64) -> u64 {
        self.known(|known| {
            let most = known.fills.entry((member, queue)).or_default();
            *most = now.max(*most);
            *most
        })
    }

    /// Records the start or the end of a fault.
    pub fn fault(&self, incident: Incident) {
        self.push(What::Fault(incident));
    }

    /// Records what happens to the process of a member.
    pub fn process(&self, member: u64, event: ProcessEvent) {
        self.fault(Incident::Process { member, event });
    }

    /// Records an [`Incident::Note`].
    pub fn note(&self, text: impl Into<String>) {
        self.fault(Incident::Note(text.into()));
    }

    /// Notes that all faults are over, except those of members outside of the core.
    pub fn heal(&self) {
        self.inner().healed = true;
    }

    /// Whether that is so, or this lineage is over.
    pub fn is_healed(&self) -> bool {
        self.is_closed() || self.inner().healed
    }

    /// Records that the clients stop, and that `core` must converge.
    pub fn quiet(&self, bound_ms: u64, core: &[u64]) {
        let mut inner = self.inner();
        inner.quiet = true;
        let members = inner.history.members().to_vec();
        let lost = members.into_iter().filter(|member| !core.contains(member));
        let lost = lost.collect();
        inner.push(self.lineage, What::Quiet { bound_ms, lost });
    }

    /// Whether the clients are to stop, except for watchers.
    pub fn is_quiet(&self) -> bool {
        self.is_closed() || self.inner().quiet
    }

    /// Returns a new operation number.
    pub fn next_op(&self) -> u64 {
        let mut inner = self.inner();
        inner.ops += 1;
        inner.ops
    }

    /// Returns a new watch number.
    pub fn next_watch(&self) -> u64 {
        let mut inner = self.inner();
        inner.watches += 1;
        inner.watches
    }

    /// Counts a restore of a backup. Returns how many have begun before it, in all lineages.
    pub fn next_restore(&self) -> u64 {
        let mut inner = self.inner();
        inner.restores += 1;
        inner.restores - 1
    }

    /// Notes that an open watch expects revision `next` next.
    pub fn watch_at(&self, watch: u64, member: u64, next: i64) {
        self.known(|known| known.open_watches.insert(watch, (member, next)));
    }

    /// Notes that a watch has ended.
    pub fn watch_over(&self, watch: u64) {
        self.known(|known| known.open_watches.remove(&watch));
    }

    /// Returns the newest revision that any member has applied.
    pub fn revision(&self) -> i64 {
        self.known(|known| known.revision)
    }

    /// Waits until a member applies a new revision.
    pub async fn next_write(&self) {
        let (commits, before) = self.known(|known| (known.commits.clone(), known.revision));
        commits
            .until(|| (self.revision() > before).then_some(()))
            .await;
    }

    /// Whether the run has settled: `members` have applied the same entries, all leases have ended,
    /// and all watches on these members have delivered everything.
    pub fn is_settled(&self, members: &[u64]) -> bool {
        self.known(|known| {
            let newest = known.committed.keys().next_back().copied();
            let in_step = members
                .iter()
                .all(|member| known.applied.get(member).copied() == newest);
            let delivered = known
                .open_watches
                .values()
                .all(|(member, next)| *next > known.revision || !members.contains(member));
            in_step && delivered && known.leases.is_empty()
        })
    }

    /// Whether a leader has committed an entry. The founders write the first entry without a leader.
    pub fn has_had_leader(&self) -> bool {
        self.known(|known| known.committed.len() > 1)
    }

    /// The next revision of each open watch.
    pub fn watch_positions(&self) -> Vec<i64> {
        self.known(|known| known.open_watches.values().map(|(_, next)| *next).collect())
    }

    /// Records the panic that ended the run.
    pub fn panicked(&self, text: &str) {
        let text = text.to_owned();
        let mut inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        let at_ns = inner.history.end_ns();
        inner.history.push(at_ns, What::Panic { text });
    }

    /// Takes the history out. Later records are lost.
    pub fn finish(&self) -> History {
        let mut inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::take(&mut inner.history)
    }
}

impl Inner {
    fn push(&mut self, lineage: u64, what: What) {
        let elapsed_ns = TimeHandle::current().elapsed().as_nanos();
        let at_ns = u64::try_from(elapsed_ns)
            .expect("the duration of a run in nanoseconds fits in 64 bits");
        if !what.is_shared()
            && self.last_lineage.replace(lineage).unwrap_or(FIRST_LINEAGE) != lineage
        {
            self.history.push(at_ns, What::Lineage { number: lineage });
        }
        self.history.push(at_ns, what);
    }
}

impl Known {
    /// Notes the effects of an entry. Returns whether the report is to be recorded.
    fn commit(&mut self, index: u64, entry: &What) -> bool {
        if !is_news(&mut self.committed, index, entry) {
            return false;
        }
        if let What::Committed {
            revision, leases, ..
        } = entry
        {
            self.revision = self.revision.max(*revision);
            self.commits.announce();
            for change in leases {
                match change {
                    LeaseChange::Granted { lease, .. } => _ = self.leases.insert(*lease),
                    LeaseChange::Ended { lease } => _ = self.leases.remove(lease),
                    LeaseChange::Renewed { .. } | LeaseChange::Settled | LeaseChange::Unsettled => {
                    }
                }
            }
        }
        true
    }
}

/// Keeps the first report of each log index. Returns whether this one is the first, or differs from
/// it.
fn is_news<T: Clone + PartialEq>(first: &mut BTreeMap<u64, T>, index: u64, report: &T) -> bool {
    let is_news = first.get(&index) != Some(report);
    first.entry(index).or_insert_with(|| report.clone());
    is_news
}
