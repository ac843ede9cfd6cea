use std::io::Cursor;

use proptest::{prelude::*, test_runner::RngSeed};

use super::{
    PAGE_BYTES,
    read::{self, FileError},
    write::{Database, Elements},
};

mod invariants;

type Content = Vec<(Vec<u8>, Vec<u8>)>;

fn file(buckets: Vec<(&'static str, Content)>) -> Vec<u8> {
    let boxed = |elements: Content| -> Box<dyn Elements> { Box::new(elements) };
    let buckets = buckets
        .into_iter()
        .map(|(name, elements)| (name, boxed(elements)));
    let mut database = Database::new(buckets.collect(), super::MAGIC).expect("valid sizes");
    let bytes = database.bytes();
    let read: crate::ReadValue = std::sync::Arc::new(|_| unreachable!("no stored values"));
    let parts = std::iter::from_fn(|| database.next_part(&read));
    let file: Vec<u8> = parts.flat_map(Result::unwrap).collect();
    assert_eq!(file.len() as u64, bytes);
    invariants::check(&file);
    file
}

fn content(file: &[u8]) -> Result<Vec<(String, Content)>, FileError> {
    let mut database = read::Database::open(Cursor::new(file))?;
    let buckets = database.buckets()?;
    let buckets = buckets.into_iter().map(|(name, root)| {
        let mut elements = Vec::new();
        database.for_each(&root, |element| {
            assert!(file[element.offset as usize..].starts_with(element.value));
            elements.push((element.key.to_vec(), element.value.to_vec()));
            Ok(())
        })?;
        Ok((String::from_utf8_lossy(&name).into_owned(), elements))
    });
    buckets.collect()
}

/// Writes elements with these sizes of key and value, checks the file, and reads it again.
fn check_sizes(sizes: impl IntoIterator<Item = (usize, usize)>) {
    let element = |(number, (key_bytes, value_bytes)): (usize, (usize, usize))| {
        let mut key = vec![b'k'; key_bytes];
        key[..NUMBER_BYTES].copy_from_slice(&(number as u16).to_be_bytes());
        (key, vec![number as u8; value_bytes])
    };
    let elements: Content = sizes.into_iter().enumerate().map(element).collect();
    let read = content(&file(vec![("a", elements.clone())])).expect("readable");
    assert!(read == [("a".to_owned(), elements)]);
}

/// The keys of [`check_sizes`] begin with their position.
const NUMBER_BYTES: usize = 2;

/// Sizes of which a page holds many, about three, about two, about one, or only a part.
fn size() -> impl Strategy<Value = usize> {
    prop_oneof![
        4 => 0..60_usize,
        2 => 60..PAGE_BYTES,
        3 => (1..=3_usize, 0..64_usize).prop_map(|(parts, less)| PAGE_BYTES / parts - less),
        1 => PAGE_BYTES..=32_768,
    ]
}

#[test]
fn every_branch_has_two_children() {
    // A branch holds 123 keys of 17 bytes, and 3 of 1,300 bytes.
    (244..252).for_each(|count| check_sizes(vec![(17, 1_900); count]));
    (0..90).for_each(|count| check_sizes(vec![(1_300, 2_600); count]));
}

#[test]
fn keys_may_be_too_long_to_share_a_page() {
    for key_bytes in [2_100, PAGE_BYTES, 32_768] {
        (0..20).for_each(|count| check_sizes(vec![(key_bytes, 0); count]));
    }
}

#[test]
fn padding_is_a_small_part_of_a_file() {
    for value_bytes in [300, 1_400, 2_100, PAGE_BYTES, 8_192, 33_000] {
        let count = 2_000_000 / value_bytes;
        let element = |number: usize| (number.to_be_bytes().to_vec(), vec![0; value_bytes]);
        let bytes = file(vec![("a", (0..count).map(element).collect())]).len();
        assert!(bytes < 2_350_000, "{bytes} for values of {value_bytes}");
    }
}

#[test]
fn keys_that_bbolt_cannot_hold_are_refused() {
    for key_bytes in [0, 32_769, 1 << 20] {
        let elements: Box<dyn Elements> = Box::new(vec![(vec![b'k'; key_bytes], Vec::new())]);
        let refused = Database::new(vec![("authRoles", elements)], super::MAGIC).err();
        let text = refused.expect("an invalid key").to_string();
        assert!(
            text.contains(&format!("a name of {key_bytes} bytes")),
            "{text}"
        );
        assert!(text.contains("authRoles") && text.len() < 300, "{text}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        rng_seed: RngSeed::Fixed(1),
        ..ProptestConfig::with_cases(64)
    })]

    /// The elements come in groups of equal size.
    #[test]
    fn files_keep_the_invariants_of_bbolt(
        groups in prop::collection::vec((size(), size(), prop_oneof![1..4_usize, 1..130_usize]), 0..8),
    ) {
        check_sizes(groups.into_iter().flat_map(|(key_bytes, value_bytes, count)| {
            vec![(key_bytes.max(NUMBER_BYTES), value_bytes); count]
        }));
    }

    #[test]
    fn what_was_written_can_be_read(
        sizes in prop::collection::vec((1..40_usize, 0..200_usize), 0..3_000),
        large in 0..100_000_usize,
    ) {
        let elements = sizes.into_iter().enumerate().map(|(number, (key_bytes, value_bytes))| {
            let mut key = (number as u32).to_be_bytes().to_vec();
            key.resize(4 + key_bytes, b'k');
            (key, vec![b'v'; value_bytes])
        });
        let mut elements: Content = elements.collect();
        elements.push((vec![255; 5], vec![b'l'; large]));
        let buckets = vec![("a", Vec::new()), ("b", elements.clone()), ("c", vec![elements[0].clone()])];
        let expected: Vec<_> = buckets.iter().map(|(name, it)| ((*name).to_owned(), it.clone())).collect();
        prop_assert_eq!(content(&file(buckets)).expect("readable"), expected);
    }

    /// Reading a damaged file ends, without a panic.
    #[test]
    fn damaged_files_are_read_or_refused(position: prop::sample::Index, byte: u8, end: prop::sample::Index) {
        let elements = (0..500_u32).map(|number| (number.to_be_bytes().to_vec(), vec![0; 20]));
        let mut file = file(vec![("a", elements.collect())]);
        let position = position.index(file.len());
        file[position] = byte;
        let _ = content(&file);
        let _ = content(&file[..end.index(file.len())]);
    }
}

#[test]
fn other_files_are_not_databases() {
    for file in [&b""[..], b"quorate", &[0; 3 * PAGE_BYTES]] {
        assert!(matches!(content(file), Err(FileError::NotADatabase)));
    }
}
