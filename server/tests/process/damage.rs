//! Damages the directory of a single member at random. The member then serves the right data or names a remedy,
//! and the salvage is a state that it has had.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use proptest::{
    prelude::*,
    sample::Index,
    test_runner::{Config, RngAlgorithm, TestRng, TestRunner},
};
use quorate_core::{
    Command, Valid, Version, View,
    auth::Author,
    kv::{KeyRange, KeyValue},
    request::{DeleteRangeRequest, PutRequest, RangeRequest},
};
use quorate_node::Node;
use quorate_offline::stopped::{self, Losses, SalvageError};
use quorate_runtime::{disk::RealDisk, task};

use crate::harness::{Observed as _, copy_directory, eventually, with_member};

const CASES: u32 = 48;
const WRITES: usize = 120;
const SECTOR_BYTES: usize = 512;

/// The keys and values at each revision.
type States = BTreeMap<i64, BTreeMap<Bytes, Bytes>>;

#[derive(Clone, Copy, Debug)]
enum Harm {
    Flip(u8),
    Zero,
    Truncate,
    Remove,
}

/// The file, the place in it, and what happens there.
type Damage = (Index, Index, Harm);

fn damage() -> impl Strategy<Value = Damage> {
    let harm = prop_oneof![
        4 => (0..8_u8).prop_map(Harm::Flip),
        2 => Just(Harm::Zero),
        1 => Just(Harm::Truncate),
        1 => Just(Harm::Remove),
    ];
    (any::<Index>(), any::<Index>(), harm)
}

/// `synced` is spared: together with the last batch, that would set the directory back to an earlier state.
fn apply(directory: &Path, (file, place, harm): Damage) {
    let mut files: Vec<PathBuf> = contents(directory).into_keys().collect();
    files.retain(|path| {
        !["synced", "ballast", "snap"]
            .iter()
            .any(|it| path.ends_with(it))
    });
    let path = file.get(&files);
    let content = fs::read(path).expect("readable");
    if let Some(last) = content.iter().rposition(|byte| *byte != 0) {
        damage_at(path, place.index(last + 1), harm);
    }
}

/// Damages the log where it has the value of the write with this number.
fn damage_write(directory: &Path, number: usize, harm: Harm) {
    let value = format!("{number},{number},");
    let found = contents(directory).into_iter().find_map(|(path, content)| {
        let mut windows = content.windows(value.len());
        let at = windows.position(|it| it == value.as_bytes())?;
        (path.to_string_lossy().contains("/log-")).then_some((path, at))
    });
    let (path, at) = found.expect("the log has the write");
    damage_at(&path, at, harm);
}

fn damage_at(path: &Path, at: usize, harm: Harm) {
    let mut content = fs::read(path).expect("readable");
    match harm {
        Harm::Flip(bit) => content[at] ^= 1 << bit,
        Harm::Zero => {
            let mut sectors = content.chunks_mut(SECTOR_BYTES);
            sectors.nth(at / SECTOR_BYTES).expect("a sector").fill(0);
        }
        Harm::Truncate => content.truncate(at),
        Harm::Remove => return fs::remove_file(path).expect("removed"),
    }
    fs::write(path, content).expect("writable");
}

fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(directory.join("member")).expect("a directory");
    let read = |path: PathBuf| (path.clone(), fs::read(path).expect("readable"));
    paths.flatten().map(|it| read(it.path())).collect()
}

fn pairs(view: &View) -> Vec<KeyValue> {
    let all = RangeRequest::new(KeyRange::From("\0".into()));
    let all = Valid::<RangeRequest>::check(all).expect("valid");
    view.range(&all).expect("the newest revision").kvs
}

/// Puts short and long values, and deletes some keys.
async fn fill(node: &Node, directory: &Path, writes: usize) -> States {
    // A new member copies its vote a moment later. Until then, only a later segment makes up for a damaged one.
    let vote_copy = directory.join("member/vote");
    let is_latest = || node.with_state(|state| state.cluster_version()) == Some(Version::LATEST);
    let has_both = async || [is_latest(), vote_copy.exists()].equal_to([true, true]);
    eventually(
        "the latest version, and a copy of the vote",
        Duration::from_secs(60),
        has_both,
    )
    .await;
    let mut keys = BTreeMap::new();
    let mut states = States::from([(1, keys.clone())]);
    for number in 0..writes {
        let key = Bytes::from(format!("k{}", number * 7 % 23));
        let command = if number % 9 == 8 && keys.remove(&key).is_some() {
            let (range, prev_kv) = (KeyRange::Key(key), false);
            let delete = Valid::<DeleteRangeRequest>::check(DeleteRangeRequest { range, prev_kv });
            Command::DeleteRange(delete.expect("valid"))
        } else {
            let value = Bytes::from(format!("{number},").repeat(1 + number % 40));
            keys.insert(key.clone(), value.clone());
            Command::Put(Valid::<PutRequest>::check(PutRequest::new(key, value)).expect("valid"))
        };
        let applied = node.propose(&Author::Anonymous, &command).await;
        states.insert(applied.expect("applied").0, keys.clone());
        if number % 50 == 49 {
            node.defragment().await.expect("a checkpoint");
        }
    }
    states
}

/// Returns whether it lacks nothing.
fn check_salvage(directory: &Path, states: &States) -> bool {
    let before = contents(directory);
    let disk = Arc::new(RealDisk::read_only(directory));
    let salvage = stopped::salvage(vec![(directory.to_owned(), disk)]);
    let salvaged = task::main_thread().expect("a runtime").block_on(salvage);
    assert!(contents(directory) == before, "the salvage changes nothing");
    let salvaged = match salvaged {
        Err(SalvageError::NothingLeft) => return false,
        salvaged => salvaged.expect("damage is no error"),
    };
    let (revision, losses) = (salvaged.state.revision(), &salvaged.losses);
    let mut expected = states[&revision].clone();
    for (key, _) in &losses.keys {
        assert!(expected.remove(key).is_some(), "{losses:?}");
    }
    let found = pairs(&salvaged.state).into_iter().map(|kv| {
        let stored = kv.reference().map(|it| salvaged.values.read(it));
        (kv.key, stored.unwrap_or(Ok(kv.value)).expect("readable"))
    });
    assert_eq!(found.collect::<BTreeMap<_, _>>(), expected);
    let is_newest = states.range(revision + 1..).next().is_none();
    assert!(is_newest || losses.entries.is_some() || losses.may_lack_more);
    *losses == Losses::default()
}

/// Returns whether the member starts.
fn check_start(directory: &Path, states: &States) -> bool {
    let started = with_member(directory, async |server| {
        let node = server.node();
        node.read_barrier().await.expect("a leader");
        let (view, (revision, expected)) =
            (node.view().await, states.last_key_value().expect("states"));
        assert_eq!(
            (view.revision(), view.live_keys()),
            (*revision, expected.len())
        );
        for kv in pairs(&view) {
            match kv
                .reference()
                .map(|it| (it, node.values().read_blocking(it)))
            {
                None => assert_eq!(kv.value, expected[&kv.key]),
                Some((_, Ok(value))) => assert_eq!(value, expected[&kv.key]),
                Some((lost, Err(_))) => {
                    assert_eq!(node.values().unreadable(lost).key, Some(kv.key))
                }
            }
        }
    });
    let Err(error) = started.map_err(|error| error.to_string()) else {
        return true;
    };
    let remedies = ["--salvage", "emergency.md#a-data-directory-is-damaged"];
    assert!(remedies.iter().any(|it| error.contains(it)), "{error}");
    false
}

/// Returns a directory for the test, the filled data directory in it, and its states.
fn prepare(writes: usize) -> (PathBuf, PathBuf, States) {
    let name = format!("damage-{writes}-{}", std::process::id());
    let scratch = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let intact = scratch.join("intact");
    let states = with_member(&intact, async |server| {
        fill(server.node(), &intact, writes).await
    });
    let states = states.expect("the member starts");
    assert!(check_salvage(&intact, &states));
    (scratch, intact, states)
}

/// Random damage rarely hits the writes after the newest checkpoint, which has the first 100. The others are too
/// few to start another one.
#[test]
fn a_damaged_write_is_lost_only_after_the_newest_checkpoint() {
    let (scratch, intact, states) = prepare(107);
    for (number, harm, is_lost) in [
        (99, Harm::Flip(0), false),
        (103, Harm::Flip(0), true),
        (103, Harm::Truncate, true),
        (106, Harm::Flip(0), true),
        (106, Harm::Truncate, true),
    ] {
        let directory = scratch.join(format!("{number}-{harm:?}"));
        copy_directory(&intact, &directory);
        damage_write(&directory, number, harm);
        let is_whole = check_salvage(&directory, &states);
        let starts = check_start(&directory, &states);
        assert_eq!([is_whole, starts], [!is_lost; 2], "{number}: {harm:?}");
    }
    fs::remove_dir_all(scratch).expect("removed");
}

#[test]
fn a_damaged_member_is_right_or_names_a_remedy() {
    let (scratch, intact, states) = prepare(WRITES);
    let config = Config {
        cases: CASES,
        failure_persistence: None,
        ..Config::default()
    };
    let random = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let outcomes = std::cell::RefCell::new(Vec::new());
    let cases = prop::collection::vec(damage(), 1..4);
    let checked = TestRunner::new_with_rng(config, random).run(&cases, |all| {
        let directory = scratch.join(outcomes.borrow().len().to_string());
        outcomes.borrow_mut().push(None);
        copy_directory(&intact, &directory);
        all.into_iter().for_each(|damage| apply(&directory, damage));
        let outcome = (
            check_salvage(&directory, &states),
            check_start(&directory, &states),
        );
        outcomes.borrow_mut().push(Some(outcome));
        Ok(())
    });
    checked.expect("all cases hold");
    for outcome in [(true, true), (false, true), (false, false)] {
        assert!(outcomes.borrow().contains(&Some(outcome)), "{outcome:?}");
    }
    fs::remove_dir_all(scratch).expect("removed");
}
