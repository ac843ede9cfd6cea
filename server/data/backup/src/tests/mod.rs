use std::{
    io,
    ops::Range,
    sync::{Arc, Mutex},
    time::{Duration, SystemTime},
};

use bytes::Bytes;
use futures_util::FutureExt as _;
use proptest::prelude::*;
use quorate_core::{
    Command, Entry, Import, StateMachine, Valid, View,
    auth::{AuthRequest, Author},
    kv::{KeyRange, KeyValue},
    request::{PutRequest, RangeRequest},
};
use quorate_model::transitions;
use quorate_runtime::BoxFuture;

use super::*;

mod doubts;

const HOUR: Duration = Duration::from_secs(3600);
const POLICY: Policy = Policy {
    full_interval: Duration::from_secs(10 * 3600),
    retention: Some(Duration::from_secs(45 * 3600)),
};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    Lost,
    AnswerLost,
    Damaged,
}

/// A store whose next write may fail.
#[derive(Default)]
struct Faulty(MemoryStore, Mutex<Option<Fault>>);

impl Store for Faulty {
    fn list(&self) -> BoxFuture<'_, io::Result<Vec<(String, u64)>>> {
        self.0.list()
    }

    fn write<'a>(&'a self, name: &'a str, parts: Parts) -> BoxFuture<'a, io::Result<()>> {
        if Backup::parse(name, 0).is_none() {
            return self.0.write(name, parts);
        }
        let fault = self.1.lock().unwrap().take();
        let mut content = parts.flat_map(Result::unwrap).collect::<Vec<u8>>();
        content[5_000] ^= u8::from(fault == Some(Fault::Damaged));
        if fault != Some(Fault::Lost) {
            self.0.files().insert(name.to_owned(), content.into());
        }
        Box::pin(async move {
            match fault {
                Some(Fault::Lost | Fault::AnswerLost) => Err(io::ErrorKind::TimedOut.into()),
                Some(Fault::Damaged) | None => Ok(()),
            }
        })
    }

    fn read<'a>(&'a self, name: &'a str, range: Range<u64>) -> BoxFuture<'a, io::Result<Bytes>> {
        self.0.read(name, range)
    }

    fn remove<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>> {
        self.0.remove(name)
    }
}

struct Leader {
    state: StateMachine,
    store: Arc<Faulty>,
    writer: Writer,
    now: Duration,
}

impl Leader {
    fn new(store: Arc<Faulty>, cluster_id: u64) -> Self {
        Self::with_origin(store, cluster_id, Some(cluster_id))
    }

    fn with_origin(store: Arc<Faulty>, cluster_id: u64, origin: Option<u64>) -> Self {
        let leadership = Leadership {
            cluster_id,
            origin,
            forced: None,
            term: 2,
        };
        Self {
            state: StateMachine::new(),
            writer: Writer::new(store.clone(), POLICY, leadership),
            store,
            now: Duration::ZERO,
        }
    }

    /// A leader with the same data and store, in this term.
    fn copy(&self, term: u64) -> Self {
        let leadership = Leadership {
            cluster_id: 1,
            origin: Some(1),
            forced: None,
            term,
        };
        Self {
            state: Import::of(&self.state).finish(Vec::new()).unwrap(),
            store: self.store.clone(),
            writer: Writer::new(self.store.clone(), POLICY, leadership),
            now: self.now,
        }
    }

    fn apply(&mut self, command: Command) {
        let index = self.state.applied_index() + 1;
        self.state.apply(Entry {
            index,
            term: 2,
            time_ms: index,
            author: Author::Member,
            command,
        });
        while self.state.compact_step(100) {}
    }

    fn back_up(&mut self) -> Result<Option<Backup>, BackupError> {
        self.now += HOUR;
        let mut catalog = self.catalog();
        self.writer
            .back_up(&mut catalog, self.state.view(), self.now)
            .now_or_never()
            .unwrap()
    }

    /// Makes a put and a backup in each hour.
    fn run(&mut self, hours: usize) {
        let put = PutRequest {
            key: "k".into(),
            value: "v".into(),
            lease: None,
            prev_kv: false,
            ignore_value: false,
            ignore_lease: false,
        };
        for _ in 0..hours {
            self.apply(Command::Put(
                Valid::<PutRequest>::check(put.clone()).unwrap(),
            ));
            self.back_up().unwrap().unwrap();
        }
    }

    fn catalog(&self) -> Catalog {
        Catalog::read(&*self.store).now_or_never().unwrap().unwrap()
    }

    fn restore(&self, selection: Selection) -> Result<StateMachine, BackupError> {
        let catalog = self.catalog();
        let loaded = load(
            &*self.store,
            selection.choose(&catalog)?,
            selection.revision,
        );
        let state = loaded.now_or_never().unwrap()?.finish(Vec::new()).unwrap();
        state.validate();
        Ok(state)
    }
}

fn keys(view: &View) -> Vec<KeyValue> {
    let all = RangeRequest::new(KeyRange::From("\0".into()));
    view.range(&Valid::<RangeRequest>::check(all).unwrap())
        .unwrap()
        .kvs
}

fn rounds() -> impl Strategy<Value = Vec<(Vec<Command>, Option<Fault>)>> {
    let faults = prop::sample::select(&[Fault::Lost, Fault::AnswerLost, Fault::Damaged][..]);
    let commands = prop::collection::vec(transitions::command(20), 0..15);
    prop::collection::vec((commands, prop::option::weighted(0.3, faults)), 1..8)
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(64) })]

    #[test]
    fn restores_the_last_backup_and_every_revision(rounds in rounds()) {
        let mut leader = Leader::new(Arc::default(), 1);
        let mut history = vec![leader.state.view()];
        for (commands, fault) in rounds.into_iter().chain([(Vec::new(), None)]) {
            for command in commands {
                leader.apply(command);
                history.push(leader.state.view());
            }
            *leader.store.1.lock().unwrap() = fault;
            if leader.back_up().is_err() {
                prop_assert!(fault.is_some());
                continue;
            }
            let expected = Import::of(&leader.state).finish(Vec::new()).unwrap();
            let restored = leader.restore(Selection::default()).unwrap();
            prop_assert_eq!(restored.state_hash(), expected.state_hash());
        }
        history.dedup_by_key(|view| view.revision());
        for view in history {
            let revision = Some(view.revision());
            match leader.restore(Selection { revision, ..Selection::default() }) {
                Ok(restored) => prop_assert_eq!(keys(&restored), keys(&view)),
                Err(BackupError::Compacted { requested, .. }) => {
                    prop_assert!(requested < leader.state.compact_revision());
                }
                Err(error) => panic!("{error}"),
            }
        }
    }
}

#[test]
fn restores_nothing_that_is_later_than_the_time() {
    let mut leader = Leader::new(Arc::default(), 1);
    leader.run(12);
    assert_eq!(leader.back_up().unwrap(), None, "nothing has changed");
    let revision_at = |time| {
        let time = Some(SystemTime::UNIX_EPOCH + time);
        let restored = leader.restore(Selection {
            time,
            ..Selection::default()
        });
        restored.ok().map(|state| state.revision())
    };
    assert_eq!(revision_at(HOUR / 2), None);
    assert_eq!(revision_at(5 * HOUR - Duration::from_millis(1)), Some(5));
    assert_eq!(revision_at(5 * HOUR + Duration::from_secs(1)), Some(6));
    assert_eq!(revision_at(100 * HOUR), Some(13));
}

#[test]
fn restores_the_highest_revision_if_two_leaders_overlap() {
    let mut replaced = Leader::new(Arc::default(), 1);
    replaced.run(2);
    let mut successor = replaced.copy(3);
    let (view, now) = (replaced.state.view(), replaced.now);
    let full = successor
        .writer
        .back_up(&mut replaced.catalog(), view, now)
        .now_or_never()
        .unwrap();
    let name = full.unwrap().unwrap().name();
    let uploading = replaced.store.0.files().remove(&name).unwrap();
    replaced.run(1);
    replaced.store.0.files().insert(name, uploading);
    let default = || {
        let catalog = replaced.catalog();
        let selected = Selection::default().choose(&catalog).unwrap();
        selected.last().unwrap().id().to_string()
    };
    assert_eq!(default(), "1.2");

    let mut catalog = replaced.catalog();
    let next = successor
        .writer
        .back_up(&mut catalog, replaced.state.view(), now);
    next.now_or_never().unwrap().unwrap();
    assert_eq!(default(), "2.1", "the later series wins a tie");
}

#[test]
fn removes_only_old_series_of_its_own_cluster() {
    let mut other = Leader::new(Arc::default(), 2);
    other.run(1);
    other
        .store
        .0
        .files()
        .insert("notes.txt".into(), Bytes::new());
    let mut leader = Leader::new(other.store, 1);
    leader.run(70);
    let kept_at = |now| {
        leader.writer.prune(now).now_or_never().unwrap().unwrap();
        let numbers = leader
            .catalog()
            .series()
            .map(|it| it[0].series.number)
            .collect::<Vec<_>>();
        assert!(leader.store.0.files().contains_key("notes.txt"));
        numbers
    };
    // Series 3 covers the hours from 11 to 21, and series 8 has begun in hour 61.
    assert_eq!(kept_at(61 * HOUR), [1, 3, 4, 5, 6, 7, 8]);
    assert_eq!(kept_at(9_000 * HOUR), [1, 3, 4, 5, 6, 7, 8]);
    assert_eq!(leader.catalog().markers.len(), 7);
    let ambiguous = leader.restore(Selection::default());
    assert!(matches!(
        ambiguous,
        Err(BackupError::Doubt(Doubt::SeveralClusters))
    ));
    for (id, revision) in [("1", 2), ("8.1", 63), ("8", 71)] {
        let id = id.parse().ok();
        let restored = leader.restore(Selection {
            id,
            ..Selection::default()
        });
        assert_eq!(restored.unwrap().revision(), revision);
    }
}

#[test]
fn a_missing_file_is_noticed_and_ends_the_series() {
    for missing in [0, 1] {
        let mut leader = Leader::new(Arc::default(), 1);
        leader.run(3);
        let name = leader.catalog().backups()[missing].name();
        leader.store.0.files().remove(&name);
        let restored = leader.restore(Selection::default());
        assert!(matches!(restored, Err(BackupError::Invalid(..))));
        assert!(leader.back_up().unwrap().unwrap().is_full());
    }
}

#[test]
fn backups_continue_when_a_role_with_too_long_a_name_is_deleted() {
    let name = "r".repeat(quorate_snapshot::NAME_BYTES_MAX + 1);
    let auth = |request| Command::Auth(Valid::<AuthRequest>::check(request).unwrap());
    // Instead of the full backup, and of an incremental one.
    for hours in [0, 2] {
        let mut leader = Leader::new(Arc::default(), 1);
        leader.run(hours);
        leader.apply(auth(AuthRequest::RoleAdd { name: name.clone() }));
        let error = leader.back_up().unwrap_err().to_string();
        assert!(error.ends_with("delete this user or role"), "{error}");
        assert_eq!(leader.catalog().backups().len(), hours);
        leader.apply(auth(AuthRequest::RoleDelete { name: name.clone() }));
        leader.run(1);
        let (catalog, store) = (leader.catalog(), &*leader.store);
        let loaded = load(store, Selection::default().choose(&catalog).unwrap(), None);
        assert_eq!(
            loaded.now_or_never().unwrap().unwrap().revision,
            leader.state.revision()
        );
    }
}

/// A cluster with the ID of `first` and a higher revision, which writes many series and prunes them.
fn overtake(first: &Leader) {
    let mut second = Leader::new(Arc::default(), 1);
    second.run(5);
    second.writer = Leader::with_origin(first.store.clone(), 1, Some(7)).writer;
    second.run(70);
    second
        .writer
        .prune(9_000 * HOUR)
        .now_or_never()
        .unwrap()
        .unwrap();
}

#[test]
fn a_cluster_with_the_same_id_neither_hides_nor_removes_nor_stops_backups() {
    let mut first = Leader::new(Arc::default(), 1);
    first.run(3);
    overtake(&first);
    let ambiguous = first.restore(Selection::default());
    assert!(matches!(
        ambiguous,
        Err(BackupError::Doubt(Doubt::SeveralOrigins))
    ));
    first.run(1);
    let own = Selection {
        id: "1".parse().ok(),
        ..Selection::default()
    };
    assert_eq!(first.restore(own).unwrap().revision(), 5);
}

#[test]
fn a_forced_cluster_continues_the_backups_of_its_source_unless_that_goes_on() {
    let mut leader = Leader::new(Arc::default(), 1);
    leader.run(2);
    let forced = Leadership {
        cluster_id: 1,
        origin: Some(7),
        forced: Some(Forced {
            from: 1,
            revision: Some(3),
        }),
        term: 3,
    };
    let unchanged = leader.copy(2).state;
    let source = leader.writer;
    leader.writer = Writer::new(leader.store.clone(), POLICY, forced);
    leader.run(1);
    assert_eq!(leader.restore(Selection::default()).unwrap().revision(), 4);
    // The source is idle, so its backups do not show that it runs.
    (leader.writer, leader.state) = (source, unchanged);
    assert_eq!(leader.back_up().unwrap(), None);
    let ambiguous = leader.restore(Selection::default());
    assert!(matches!(
        ambiguous,
        Err(BackupError::Doubt(Doubt::SeveralOrigins))
    ));
}

#[test]
fn series_without_an_origin_are_kept_and_cause_no_question() {
    let mut first = Leader::with_origin(Arc::default(), 1, None);
    first.run(3);
    let unmarked = first.catalog().backups().to_vec();
    overtake(&first);
    assert!(first.catalog().backups().starts_with(&unmarked));
    assert_eq!(first.restore(Selection::default()).unwrap().revision(), 76);
}
