use super::*;
use crate::checkpoint::mix;

/// The allocations of a chunk and its place in the map, without the slots.
const CHUNK_OVERHEAD_BYTES: usize = 96;

fn stamp(revision: i64) -> Stamp<'static> {
    let actors = [Actor::Anonymous, Actor::User("al"), Actor::Expiry];
    Stamp {
        wall_ms: mix(revision as u64),
        actor: actors[revision as usize % actors.len()],
    }
}

fn bytes(table: &Stamps) -> usize {
    let chunks = table.chunks.values();
    chunks
        .map(|it| it.slots.capacity() * size_of::<Slot>() + CHUNK_OVERHEAD_BYTES)
        .sum()
}

#[test]
fn stamps_stay_small_however_many_are_removed() {
    for is_in_order in [true, false] {
        let (mut table, mut kept) = (Stamps::default(), Vec::from_iter(2..100_000));
        kept.iter().for_each(|it| table.push(*it, stamp(*it), 1));
        let before = table.clone();
        for divisor in [17, 16, 2, 3, 2, 2, 2, 2] {
            let is_removed =
                |it: &mut i64| mix((*it as u64) * table.len() as u64).is_multiple_of(divisor);
            let mut removed: Vec<_> = kept.extract_if(.., is_removed).collect();
            if !is_in_order {
                removed.sort_by_key(|it| mix(*it as u64));
            }
            removed.iter().for_each(|it| table.release(*it));
            assert!(removed.iter().all(|it| table.get(*it).is_none()));
            assert!(table.from(0).eq(kept.iter().map(|it| (*it, stamp(*it)))));
            assert_eq!(table.len(), kept.len());
            assert!(bytes(&table) as u64 <= table.memory_bytes(), "{divisor}");
        }
        assert_eq!(before.from(0).count(), 99_998, "a clone does not change");
    }
}

#[test]
fn revisions_may_be_far_apart() {
    let (mut table, revisions) = (Stamps::default(), [2, 3, 1 << 32, 1 << 40, (1 << 40) + 1]);
    revisions
        .iter()
        .for_each(|it| table.push(*it, stamp(*it), 2));
    for removed in [3, 1 << 40] {
        table.release(removed);
        assert_eq!(table.get(removed), Some(stamp(removed)));
        table.release(removed);
    }
    let left = [2, 1 << 32, (1 << 40) + 1];
    assert!(table.from(0).eq(left.map(|it| (it, stamp(it)))));
}
