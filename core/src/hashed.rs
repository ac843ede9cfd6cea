//! A hash map for fast lookups among millions of entries.

use std::{
    collections::HashMap,
    hash::{BuildHasherDefault, DefaultHasher, Hasher},
};

/// Number of parts for a map that can hold millions of values.
pub(crate) const MANY: usize = 1024;

/// A part shrinks when it has room for this many times its values, so that a burst does not keep its
/// memory.
const SPARE_FACTOR_MAX: usize = 8;

/// A map from 64-bit hashes to values.
///
/// With a million values, a lookup in an ordered map causes a cache miss on each of its lower
/// levels; here it causes one or two. The map is divided into parts, so that growing moves only one
/// of them at a time. The order of the entries is arbitrary and must not affect replicated state,
/// so there is no way to iterate.
///
/// The hash functions below are not keyed. Clients can choose colliding keys, but this only slows
/// down the lookups of those keys, and by less than the same number of large requests would.
#[derive(Debug)]
pub(crate) struct Hashed<V>(Vec<Part<V>>);

type Part<V> = HashMap<u64, V, BuildHasherDefault<IdentityHasher>>;

impl<V> Hashed<V> {
    /// Creates an empty map with `parts` parts, a power of two.
    pub(crate) fn new(parts: usize) -> Self {
        assert!(parts.is_power_of_two());
        Self(std::iter::repeat_with(Part::default).take(parts).collect())
    }

    pub(crate) fn get(&self, hash: u64) -> Option<&V> {
        self.0[self.part(hash)].get(&hash)
    }

    pub(crate) fn get_mut(&mut self, hash: u64) -> Option<&mut V> {
        let part = self.part(hash);
        self.0[part].get_mut(&hash)
    }

    /// Returns the previous value.
    pub(crate) fn insert(&mut self, hash: u64, value: V) -> Option<V> {
        let part = self.part(hash);
        self.0[part].insert(hash, value)
    }

    pub(crate) fn remove(&mut self, hash: u64) -> Option<V> {
        let part = self.part(hash);
        let part = &mut self.0[part];
        let removed = part.remove(&hash);
        if part.capacity() > SPARE_FACTOR_MAX * (part.len() + 1) {
            part.shrink_to(2 * part.len());
        }
        removed
    }

    pub(crate) fn len(&self) -> usize {
        self.0.iter().map(Part::len).sum()
    }

    /// Uses bits from the middle of the hash, because the maps use those at both ends.
    fn part(&self, hash: u64) -> usize {
        (hash >> 32) as usize & (self.0.len() - 1)
    }
}

/// Hashes a key. Collisions are unlikely but possible.
pub(crate) fn hash_key(key: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(key);
    hasher.finish()
}

/// Hashes a number without collisions (SplitMix64).
pub(crate) fn hash_number(number: u64) -> u64 {
    let mut hash = number.wrapping_add(0x9E37_79B9_7F4A_7C15);
    hash = (hash ^ (hash >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    hash = (hash ^ (hash >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    hash ^ (hash >> 31)
}

/// A hasher for keys that are already hashes.
#[derive(Debug, Default)]
struct IdentityHasher(u64);

impl Hasher for IdentityHasher {
    fn write(&mut self, _: &[u8]) {
        unreachable!("the keys are u64");
    }

    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inserts_finds_and_removes_values() {
        for parts in [1, 16] {
            let mut map = Hashed::new(parts);
            for number in 0..1_000 {
                assert_eq!(map.insert(hash_number(number), number), None);
            }
            assert_eq!(map.len(), 1_000);
            assert_eq!(map.insert(hash_number(7), 70), Some(7));
            *map.get_mut(hash_number(8)).unwrap() = 80;
            assert_eq!(map.get(hash_number(7)), Some(&70));
            assert_eq!(map.remove(hash_number(8)), Some(80));
            assert_eq!(map.remove(hash_number(8)), None);
            assert_eq!(map.get(hash_number(1_000)), None);
            assert_eq!(map.len(), 999);
        }
    }

    #[test]
    fn releases_the_memory_of_removed_values() {
        let mut map = Hashed::new(1);
        for number in 0..10_000 {
            map.insert(hash_number(number), ());
        }
        for number in 0..10_000 {
            map.remove(hash_number(number));
        }
        assert!(map.0[0].capacity() <= SPARE_FACTOR_MAX);
    }

    #[test]
    fn distributes_consecutive_numbers_evenly() {
        let mut map = Hashed::new(16);
        for number in 0..16_000 {
            map.insert(hash_number(number), ());
        }
        assert!(map.0.iter().all(|part| (800..1_200).contains(&part.len())));
    }
}
