//! Checks what bbolt assumes of a file (docs/etcd/snapshot.md §2). The reader of this crate checks
//! less, because it never changes a file. The two share no code.

use super::super::checksum;

const PAGE: usize = 4096;

/// Panics unless bbolt can read the file, check it, and change any part of it.
pub(super) fn check(file: &[u8]) {
    assert_eq!(file.len() % PAGE, 0, "the file consists of whole pages");
    let mut walk = Walk {
        file,
        is_used: vec![false; file.len() / PAGE],
    };
    let [root, other_root] = [0, 1].map(|page| walk.meta(page));
    assert_eq!(root, other_root, "either meta page leads to all data");
    walk.bucket(root);
    let unused = walk.is_used.iter().position(|is_used| !is_used);
    assert_eq!(unused, None, "every page is reachable");
}

struct Walk<'a> {
    file: &'a [u8],
    is_used: Vec<bool>,
}

/// A page with everything below it.
struct Subtree<'a> {
    height: usize,
    /// The keys in its leaves, from left to right.
    keys: Vec<&'a [u8]>,
}

impl<'a> Walk<'a> {
    /// Returns the root page.
    fn meta(&mut self, id: usize) -> usize {
        let page = self.claim(id);
        assert_eq!((number::<2>(page, 8), page.len()), (0x04, PAGE));
        let meta = &page[16..];
        let [magic, version, page_bytes] = [0, 4, 8].map(|at| number::<4>(meta, at));
        assert_eq!((magic, version, page_bytes), (0xED0C_DAED, 2, PAGE));
        let [root, freelist, pages, transaction] = [16, 32, 40, 48].map(|at| number::<8>(meta, at));
        assert_eq!(freelist, usize::MAX, "there is no freelist");
        assert_eq!(pages, self.is_used.len(), "the high-water mark is the end");
        assert_eq!(transaction % 2, id, "a commit replaces the older meta page");
        assert_eq!(meta[56..64], checksum(&meta[..56]).to_le_bytes());
        root
    }

    fn bucket(&mut self, root: usize) {
        let keys = self.subtree(root).keys;
        assert!(keys.is_sorted_by(|a, b| a < b), "keys ascend strictly");
    }

    fn subtree(&mut self, id: usize) -> Subtree<'a> {
        let page = self.claim(id);
        let count = number::<2>(page, 10);
        assert!(count < 0xFFFF, "page {id} has too many elements");
        match number::<2>(page, 8) {
            0x01 => self.branch(id, page, count),
            0x02 => self.leaf(page, count),
            kind => panic!("page {id} has the kind {kind}"),
        }
    }

    fn branch(&mut self, id: usize, page: &'a [u8], count: usize) -> Subtree<'a> {
        assert!(count >= 2, "branch {id} has {count} children");
        let (mut keys, mut heights) = (Vec::new(), Vec::new());
        let mut data = 16 + 16 * count;
        for element in (16..data).step_by(16) {
            let [offset, key_bytes] = [0, 4].map(|at| number::<4>(page, element + at));
            assert_eq!(element + offset, data, "keys follow each other");
            let key = &page[data..data + key_bytes];
            data += key_bytes;
            let child = self.subtree(number::<8>(page, element + 8));
            // So only a root can be empty.
            let is_first = child.keys.first() == Some(&key);
            assert!(is_first, "branch {id} has the first key of each child");
            keys.extend(child.keys);
            heights.push(child.height);
        }
        heights.dedup();
        assert_eq!(heights.len(), 1, "all leaves have the same depth");
        Subtree {
            height: heights[0] + 1,
            keys,
        }
    }

    fn leaf(&mut self, page: &'a [u8], count: usize) -> Subtree<'a> {
        let mut keys = Vec::new();
        let mut data = 16 + 16 * count;
        for element in (16..data).step_by(16) {
            let [flags, offset, key_bytes, value_bytes] =
                [0, 4, 8, 12].map(|at| number::<4>(page, element + at));
            assert_eq!(element + offset, data, "elements follow each other");
            assert!((1..=32_768).contains(&key_bytes), "a key of {key_bytes}");
            let (key, value) = page[data..data + key_bytes + value_bytes].split_at(key_bytes);
            data += key_bytes + value_bytes;
            match flags {
                0 => {}
                1 if value_bytes == 16 => self.bucket(number::<8>(value, 0)),
                _ => panic!("an element has the flags {flags} and a value of {value_bytes}"),
            }
            keys.push(key);
        }
        Subtree { height: 0, keys }
    }

    /// Returns a page with its overflow pages, and marks them as used.
    fn claim(&mut self, id: usize) -> &'a [u8] {
        let rest = &self.file[id * PAGE..];
        assert_eq!(number::<8>(rest, 0), id, "a page contains its number");
        let pages = 1 + number::<4>(rest, 12);
        for is_used in &mut self.is_used[id..id + pages] {
            assert!(!*is_used, "page {id} or its overflow is used twice");
            *is_used = true;
        }
        &rest[..pages * PAGE]
    }
}

fn number<const BYTES: usize>(bytes: &[u8], at: usize) -> usize {
    let digits = bytes[at..at + BYTES].iter().rev();
    digits.fold(0, |number, byte| number << 8 | usize::from(*byte))
}
