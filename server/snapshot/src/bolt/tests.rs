use std::io::Cursor;

use proptest::prelude::*;

use super::{
    PAGE_BYTES,
    read::{self, FileError},
    write::{Database, Elements},
};

type Content = Vec<(Vec<u8>, Vec<u8>)>;

fn file(buckets: Vec<(&'static str, Content)>) -> Vec<u8> {
    let boxed = |elements: Content| -> Box<dyn Elements> { Box::new(elements) };
    let buckets = buckets
        .into_iter()
        .map(|(name, elements)| (name, boxed(elements)));
    let database = Database::new(buckets.collect(), super::MAGIC);
    let bytes = database.bytes();
    let file = database.flatten().collect::<Vec<u8>>();
    assert_eq!((file.len() as u64, file.len() % PAGE_BYTES), (bytes, 0));
    file
}

fn content(file: &[u8]) -> Result<Vec<(String, Content)>, FileError> {
    let mut database = read::Database::open(Cursor::new(file))?;
    let buckets = database.buckets()?;
    let buckets = buckets.into_iter().map(|(name, root)| {
        let mut elements = Vec::new();
        database.for_each(&root, |key, value| {
            elements.push((key.to_vec(), value.to_vec()));
            Ok(())
        })?;
        Ok((String::from_utf8_lossy(&name).into_owned(), elements))
    });
    buckets.collect()
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(64) })]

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
