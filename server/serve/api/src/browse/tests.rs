//! Compares lists, changes and sizes with what a plain list of all changes says, for random stores.

use std::collections::BTreeMap;

use quorate_core::{
    Command, Entry, StateMachine, Valid,
    auth::Author,
    request::{DeleteRangeRequest, PutRequest},
};
use quorate_proto::insight::{self, ListRequest};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng as _, SeedableRng as _},
};

use super::*;

const SEEDS: u64 = 200;

/// A state, and its changes: the revision, the key, and the length of the value unless it is a deletion.
struct Sample {
    dice: ChaCha8Rng,
    state: StateMachine,
    changes: Vec<(i64, Bytes, Option<u64>)>,
}

impl Sample {
    fn new(seed: u64) -> Self {
        let dice = ChaCha8Rng::seed_from_u64(seed);
        let mut sample = Self {
            dice,
            state: StateMachine::new(),
            changes: Vec::new(),
        };
        for index in 1..=150 {
            let (key, bytes) = (sample.key(1, 5), sample.below(9));
            let exists = sample.at(0).contains_key(&key);
            let command = match exists && bytes < 4 {
                true => {
                    let request = DeleteRangeRequest {
                        range: KeyRange::Key(key.clone()),
                        prev_kv: false,
                    };
                    Command::DeleteRange(
                        Valid::<DeleteRangeRequest>::check(request).expect("valid"),
                    )
                }
                false => {
                    let request = PutRequest::new(key.clone(), vec![b'v'; bytes as usize]);
                    Command::Put(Valid::<PutRequest>::check(request).expect("valid"))
                }
            };
            let bytes = matches!(command, Command::Put(_)).then_some(bytes);
            sample.state.apply(Entry {
                index,
                term: 1,
                time_ms: 0,
                author: Author::Member,
                command,
            });
            sample.changes.push((sample.state.revision(), key, bytes));
        }
        sample
    }

    fn below(&mut self, end: u64) -> u64 {
        self.dice.next_u64() % end
    }

    /// The letters are those at the edges of ranges and folders.
    fn key(&mut self, shortest: u64, longest: u64) -> Bytes {
        let length = shortest + self.below(longest - shortest + 1);
        (0..length)
            .map(|_| b"\0//0\xff"[self.below(5) as usize])
            .collect()
    }

    fn at(&self, revision: i64) -> BTreeMap<Bytes, u64> {
        let until = self
            .changes
            .iter()
            .filter(|(at, ..)| revision == 0 || *at <= revision);
        let last: BTreeMap<_, _> = until.map(|(_, key, bytes)| (key.clone(), *bytes)).collect();
        last.into_iter()
            .filter_map(|(key, bytes)| Some((key, bytes?)))
            .collect()
    }

    fn request(&mut self) -> ListRequest {
        let ranges = (0..self.below(4)).map(|_| insight::KeyRange {
            key: self.key(1, 2),
            range_end: self.key(0, 2),
        });
        ListRequest {
            previews: false,
            ranges: ranges.collect(),
            prefix: self.key(0, 2),
            revision: self.below(2) as i64 * (1 + self.below(150) as i64),
            limit: 1 + self.below(5) as u32,
            from: Bytes::new(),
        }
    }
}

fn is_wanted(request: &ListRequest, key: &[u8]) -> bool {
    let mut ranges = request
        .ranges
        .iter()
        .map(|it| KeyRange::from_wire(it.key.clone(), it.range_end.clone()));
    key.starts_with(&request.prefix)
        && (request.ranges.is_empty() || ranges.any(|it| it.contains(key)))
}

#[test]
fn pages_have_each_key_and_folder_once() {
    for seed in 0..SEEDS {
        let mut sample = Sample::new(seed);
        let mut request = sample.request();
        let mut expected = BTreeMap::<(Bytes, bool), u64>::new();
        for key in sample
            .at(request.revision)
            .into_keys()
            .filter(|it| is_wanted(&request, it))
        {
            let end = (request.prefix.len()..key.len()).find(|at| key[*at] == SEPARATOR);
            *expected
                .entry(end.map_or((key.clone(), false), |end| (key.slice(..=end), true)))
                .or_default() += 1;
        }
        let (scope, mut found) = (
            Scope::new(&request.prefix, &request.ranges).expect("few"),
            Vec::new(),
        );
        for _ in 0..=expected.len() {
            let page = list_view(&sample.state, &scope, &request).expect("readable");
            assert_eq!(page.count, expected.values().sum::<u64>(), "seed {seed}");
            found.extend(page.entries.into_iter().map(|entry| match entry.key {
                Some(version) => ((version.key, false), 1),
                None => ((entry.folder, true), entry.count),
            }));
            request.from = page.next;
            if request.from.is_empty() {
                break;
            }
        }
        assert_eq!(found, Vec::from_iter(expected), "seed {seed}");
    }
}

#[test]
fn changes_and_versions_come_newest_first() {
    let outline = |it: &Version| (it.revision, it.key.clone(), it.value_bytes);
    for seed in 0..SEEDS {
        let mut sample = Sample::new(seed);
        let (request, key) = (sample.request(), sample.key(1, 2));
        let (revision, newest) = (request.revision, || sample.changes.iter().rev().cloned());

        let scope = Scope::new(&request.prefix, &request.ranges).expect("few");
        let expected: Vec<_> = newest()
            .filter(|it| it.0 > revision && is_wanted(&request, &it.1))
            .collect();
        let found = changes(&sample.state, &scope, revision, 3);
        assert_eq!(found.count, expected.len() as u64, "seed {seed}");
        assert!(
            found
                .changes
                .iter()
                .map(outline)
                .eq(expected.into_iter().take(3)),
            "seed {seed}"
        );

        let expected: Vec<_> = newest()
            .filter(|it| it.1 == key && (revision == 0 || it.0 < revision))
            .collect();
        let found = history(
            &sample.state,
            &HistoryRequest {
                key,
                before: revision,
                limit: 3,
            },
        );
        assert_eq!(found.more, expected.len() > 3, "seed {seed}");
        assert!(
            found
                .versions
                .iter()
                .map(outline)
                .eq(expected.into_iter().take(3)),
            "seed {seed}"
        );
    }
}

#[test]
fn each_version_counts_for_one_folder() {
    for seed in 0..SEEDS {
        let mut sample = Sample::new(seed);
        let prefix = sample.key(0, 1);
        let all = sizes(&sample.state, &prefix, usize::MAX);
        let mut expected: BTreeMap<&[u8], u64> =
            all.folders.iter().map(|it| (&*it.prefix, 0)).collect();
        for (_, key, bytes) in sample.changes.iter().filter(|it| it.1.starts_with(&prefix)) {
            let mut folders = expected
                .iter_mut()
                .filter(|(folder, _)| key.starts_with(folder));
            *folders.next_back().expect("it has a folder").1 +=
                key.len() as u64 + bytes.unwrap_or(0) + 128;
        }
        let found = all.folders.iter().map(|it| it.bytes + it.history_bytes);
        assert!(
            found
                .clone()
                .eq(all.folders.iter().map(|it| expected[&*it.prefix])),
            "seed {seed}"
        );
        assert!(found.rev().is_sorted(), "seed {seed}");
        assert_eq!(sizes(&sample.state, &prefix, 1).folders, all.folders[..1]);
        let keys = sample
            .at(0)
            .into_keys()
            .filter(|it| it.starts_with(&prefix))
            .count();
        assert_eq!(all.total.expect("a total").keys, keys as u64, "seed {seed}");
        let store = sizes(&sample.state, b"", usize::MAX).folders;
        let sum: u64 = store.iter().map(|it| it.bytes + it.history_bytes).sum();
        assert_eq!(sum, sample.state.size_bytes(), "seed {seed}");
    }
}
