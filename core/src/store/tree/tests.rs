//! Compares the tree with a `BTreeMap` while it grows to several levels and shrinks again.

use std::collections::BTreeMap;

use proptest::{collection::vec, prelude::*, test_runner::RngSeed};

use super::*;
use crate::store::record::{Generation, Revision};

/// A tree, and for each key the main revisions of its versions and whether they are puts.
#[derive(Clone)]
struct Both {
    tree: Tree,
    model: BTreeMap<Vec<u8>, Vec<(i64, bool)>>,
    main: i64,
}

fn version(key: &[u8], main: i64, is_put: bool) -> Record {
    let at = Revision { main, sub: 0 };
    let generation = Generation {
        create_revision: main,
        version: 1,
    };
    match is_put {
        true => Record::put(at, generation, None, key, &b""[..]),
        false => Record::tombstone(at, key),
    }
}

impl Both {
    fn push(&mut self, key: &[u8], is_put: bool) {
        self.main += 1;
        let versions = self.model.entry(key.to_vec()).or_default();
        self.tree.push(key, |history| {
            assert_eq!(history.map_or(0, History::len), versions.len());
            version(key, self.main, is_put)
        });
        versions.push((self.main, is_put));
    }

    fn drop_oldest(&mut self, key: &[u8]) {
        self.tree.drop_oldest(key, 1);
        let versions = self.model.remove(key).unwrap();
        if versions.len() > 1 {
            self.model.insert(key.to_vec(), versions[1..].to_vec());
        }
    }

    fn check(&self, bounds: &[Vec<u8>]) {
        self.tree.validate();
        self.check_range(&[], None);
        for pair in bounds.windows(2) {
            let key = &pair[0];
            let found = self.tree.only(key).next().map(History::len);
            assert_eq!(found, self.model.get(key).map(Vec::len));
            self.check_range(key, None);
            self.check_range(key, Some(&pair[1]));
        }
    }

    fn check_range(&self, start: &[u8], end: Option<&[u8]>) {
        let is_in = |key: &[u8]| start <= key && end.is_none_or(|end| key < end);
        let expected: Vec<_> = self.model.iter().filter(|(key, _)| is_in(key)).collect();
        let keys = expected.iter().map(|(key, _)| &key[..]);
        let range = || self.tree.range(start, end);
        assert!(range().map(Keyed::key).eq(keys.clone()));
        assert!(range().rev().map(Keyed::key).eq(keys.rev()));
        for (main, taken) in [(self.main, 0), (self.main - 5, 40), (self.main / 2, 3)] {
            let mut rest = range();
            rest.by_ref().take(taken).for_each(drop);
            rest.by_ref().rev().take(taken).for_each(drop);
            let expected = expected.iter().skip(taken).rev().skip(taken);
            let visible = expected.filter_map(|(_, all)| all.iter().rfind(|(at, _)| *at <= main));
            let live = visible.filter(|(_, is_put)| *is_put);
            assert_eq!(rest.count_live(main), live.count());
        }
    }
}

/// Keys that are prefixes of each other, end with zeros, or share more bytes than a node stores.
fn key() -> impl Strategy<Value = Vec<u8>> {
    const PIECES: [&[u8]; 6] = [b"\0", b"a", b"b", b"\xff", b"/registry/", &[b'x'; 100]];
    vec(proptest::sample::select(&PIECES[..]), 1..8).prop_map(|pieces| pieces.concat())
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 6,
        rng_seed: RngSeed::Fixed(1),
        ..ProptestConfig::default()
    })]

    #[test]
    fn agrees_with_a_map(changes in vec((key(), any::<bool>()), 3000), bounds in vec(key(), 8)) {
        let mut sorted = changes.clone();
        sorted.sort();
        for (added, removed) in [(&changes, &sorted), (&sorted, &changes)] {
            let mut both = Both { tree: Tree::new(), model: BTreeMap::new(), main: 1 };
            let mut copies = Vec::new();
            for changes in added.chunks(750) {
                changes.iter().for_each(|(key, is_put)| both.push(key, *is_put));
                copies.push(both.clone());
            }
            assert_eq!(both.tree.validate(), 3);
            for changes in removed.chunks(590) {
                changes.iter().for_each(|(key, _)| both.drop_oldest(key));
                copies.push(both.clone());
            }
            assert_eq!(both.tree.validate(), 1);
            copies.iter().for_each(|copy| copy.check(&bounds));
        }
    }
}

#[test]
fn ascending_keys_fill_three_quarters_of_the_leaves() {
    let mut tree = Tree::new();
    for number in 0..500_u32 {
        tree.append(History::new(version(&number.to_be_bytes(), 2, true)));
    }
    assert_eq!((tree.validate(), tree.live()), (2, 500));
    assert_eq!(tree.node.len(), 20);
}
