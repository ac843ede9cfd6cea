//! Writes a database page by page. Its first pages contain the positions of others, so all positions are
//! determined before anything is written.

use std::io;

use super::{
    BRANCH, CHECKED_BYTES, ELEMENT_BYTES, HEADER_BYTES, IS_BUCKET, LEAF, META, PAGE_BYTES, VERSION,
    checksum,
};
use crate::ReadValue;

/// Number of meta pages.
const META_PAGES: u64 = 2;

/// Value of the freelist's position if there is none. All pages are in use.
const NO_FREELIST: u64 = u64::MAX;

/// Minimum number of children of a branch. bbolt merges a small page with a sibling, and panics if
/// there is none. It also makes each level of a tree smaller than the one below it.
const CHILDREN_MIN: usize = 2;

/// A run takes further elements while its padding exceeds this part (1/16) of its content. Alone in its
/// pages, a value of 8 KiB would take 12.
const PADDING_DIVISOR: usize = 16;

/// Maximum length of a key, and so of the name of a user or role, in bytes.
pub const KEY_BYTES_MAX: usize = 32_768;

/// Maximum length of a value in bytes.
const VALUE_BYTES_MAX: usize = (1 << 31) - 2;

/// How much of a key an error shows, in bytes.
const SHOWN_KEY_BYTES: usize = 40;

/// The state has an element that a database of etcd cannot hold. Only users and roles can be that large.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "cannot write a snapshot: the entry of {bucket} that begins with {start:?} has a name of \
     {key_bytes} bytes and a content of {value_bytes} bytes, but etcd's format allows 1 to \
     {KEY_BYTES_MAX} and at most {VALUE_BYTES_MAX}; delete this user or role"
)]
pub struct ExportError {
    bucket: &'static str,
    start: String,
    key_bytes: usize,
    value_bytes: usize,
}

/// The elements of a bucket, sorted by key. They are written once, and their sizes must not change.
pub(crate) trait Elements: Send {
    fn len(&self) -> usize;

    /// Appends the key of an element.
    fn put_key(&self, position: usize, out: &mut Vec<u8>);

    /// Appends the value of an element.
    fn put_value(&self, position: usize, read: &ReadValue, out: &mut Vec<u8>) -> io::Result<()>;

    /// Returns the sizes of key and value.
    fn sizes(&self, position: usize) -> (usize, usize);
}

impl Elements for Vec<(Vec<u8>, Vec<u8>)> {
    fn len(&self) -> usize {
        Self::len(self)
    }

    fn put_key(&self, position: usize, out: &mut Vec<u8>) {
        out.extend_from_slice(&self[position].0);
    }

    fn put_value(&self, position: usize, _: &ReadValue, out: &mut Vec<u8>) -> io::Result<()> {
        out.extend_from_slice(&self[position].1);
        Ok(())
    }

    fn sizes(&self, position: usize) -> (usize, usize) {
        let (key, value) = &self[position];
        (key.len(), value.len())
    }
}

/// A bucket at the top level.
pub(crate) type Bucket = (&'static str, Box<dyn Elements>);

/// Pages with consecutive elements.
#[derive(Clone, Copy, Debug)]
struct Run {
    page: u64,
    first: usize,
    count: usize,
    bytes: usize,
}

impl Run {
    fn pages(&self) -> u64 {
        self.bytes.div_ceil(PAGE_BYTES) as u64
    }

    /// Whether an element of this size should begin the next run.
    fn is_full_for(&self, size: usize) -> bool {
        let padding = self.bytes.next_multiple_of(PAGE_BYTES) - self.bytes;
        size > padding && padding <= self.bytes / PADDING_DIVISOR
    }
}

/// Distributes elements over runs of at least `count_min`, unless there are fewer in total.
fn paginate(
    sizes: impl ExactSizeIterator<Item = usize>,
    count_min: usize,
    page: &mut u64,
) -> Vec<Run> {
    let total = sizes.len();
    let mut runs = Vec::new();
    let mut run = Run {
        page: *page,
        first: 0,
        count: 0,
        bytes: HEADER_BYTES,
    };
    for size in sizes {
        let left = total - run.first - run.count;
        let may_end = run.count >= count_min && left >= count_min;
        if may_end && run.is_full_for(size) {
            *page += run.pages();
            runs.push(run);
            run = Run {
                page: *page,
                first: run.first + run.count,
                count: 0,
                bytes: HEADER_BYTES,
            };
        }
        run.count += 1;
        run.bytes += size;
    }
    *page += run.pages();
    runs.push(run);
    runs
}

/// The pages of a bucket.
struct Tree {
    elements: Box<dyn Elements>,
    leaves: Vec<Run>,
    /// Branches are small, so they are encoded in advance.
    branches: Vec<u8>,
    root: u64,
}

impl Tree {
    fn new((name, elements): Bucket, page: &mut u64) -> Result<Self, ExportError> {
        let leaves = leaves(name, &*elements, page)?;
        let mut branches = Vec::new();
        // Page and first element of each child.
        let mut children: Vec<_> = leaves.iter().map(|run| (run.page, run.first)).collect();
        while children.len() > 1 {
            let keys = children.iter().map(|(_, first)| {
                let mut key = Vec::new();
                elements.put_key(*first, &mut key);
                key
            });
            let keys: Vec<Vec<u8>> = keys.collect();
            let sizes = keys.iter().map(|key| ELEMENT_BYTES + key.len());
            let runs = paginate(sizes, CHILDREN_MIN, page);
            for run in &runs {
                let range = run.first..run.first + run.count;
                let children = children[range.clone()].iter().zip(&keys[range]);
                let children = children.map(|((page, _), key)| (*page, &key[..]));
                put_branch(run, children, &mut branches);
            }
            let parents = runs.iter().map(|run| (run.page, children[run.first].1));
            children = parents.collect();
        }
        Ok(Self {
            root: children[0].0,
            elements,
            leaves,
            branches,
        })
    }
}

/// Distributes the elements of a bucket over leaves. Checks their sizes in the same pass, because
/// there may be millions.
fn leaves(
    bucket: &'static str,
    elements: &dyn Elements,
    page: &mut u64,
) -> Result<Vec<Run>, ExportError> {
    let mut invalid = None;
    let sizes = (0..elements.len()).map(|position| {
        let (key_bytes, value_bytes) = elements.sizes(position);
        if !(1..=KEY_BYTES_MAX).contains(&key_bytes) || value_bytes > VALUE_BYTES_MAX {
            invalid.get_or_insert((position, key_bytes, value_bytes));
        }
        ELEMENT_BYTES + key_bytes + value_bytes
    });
    let leaves = paginate(sizes, 1, page);
    let Some((position, key_bytes, value_bytes)) = invalid else {
        return Ok(leaves);
    };
    let mut key = Vec::new();
    elements.put_key(position, &mut key);
    key.truncate(SHOWN_KEY_BYTES);
    Err(ExportError {
        bucket,
        start: String::from_utf8_lossy(&key).into_owned(),
        key_bytes,
        value_bytes,
    })
}

/// The file in parts, which are whole pages.
pub(crate) struct Database {
    trees: Vec<Tree>,
    /// Number of the next tree, and of its next leaf.
    next: (usize, usize),
    /// The first and the last pages.
    head: Option<Vec<u8>>,
    tail: Option<Vec<u8>>,
    bytes: u64,
}

impl Database {
    /// `buckets` must be sorted by name.
    pub(crate) fn new(buckets: Vec<Bucket>, magic: u32) -> Result<Self, ExportError> {
        let mut page = META_PAGES;
        let names: Vec<&str> = buckets.iter().map(|(name, _)| *name).collect();
        let trees = buckets.into_iter().map(|it| Tree::new(it, &mut page));
        let trees: Vec<Tree> = trees.collect::<Result<_, _>>()?;
        let roots = names.iter().zip(&trees).map(|(name, tree)| {
            // The second number is the sequence of the bucket, which etcd does not use.
            let value = [tree.root, 0].map(u64::to_le_bytes).concat();
            (name.as_bytes().to_vec(), value)
        });
        let roots: Vec<(Vec<u8>, Vec<u8>)> = roots.collect();
        let sizes = roots
            .iter()
            .map(|(name, value)| ELEMENT_BYTES + name.len() + value.len());
        // There are few buckets, so they need no branch.
        let root = paginate(sizes, roots.len(), &mut page);
        let mut tail = Vec::new();
        put_elements(&root[0], &roots, IS_BUCKET, &mut tail);
        for (name, value) in &roots {
            tail.extend(name.iter().chain(value));
        }
        pad(&root[0], 0, &mut tail);
        let mut head = Vec::new();
        for transaction in (0..META_PAGES).rev() {
            put_meta(
                magic,
                META_PAGES - 1 - transaction,
                root[0].page,
                page,
                transaction + 1,
                &mut head,
            );
        }
        Ok(Self {
            trees,
            next: (0, 0),
            head: Some(head),
            tail: Some(tail),
            bytes: page * PAGE_BYTES as u64,
        })
    }

    /// Size of the whole file.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns `None` at the end.
    pub(crate) fn next_part(&mut self, read: &ReadValue) -> Option<io::Result<Vec<u8>>> {
        if let Some(head) = self.head.take() {
            return Some(Ok(head));
        }
        while let Some(tree) = self.trees.get_mut(self.next.0) {
            if let Some(run) = tree.leaves.get(self.next.1) {
                self.next.1 += 1;
                return Some(leaf(run, &*tree.elements, read));
            }
            self.next = (self.next.0 + 1, 0);
            let branches = std::mem::take(&mut tree.branches);
            if !branches.is_empty() {
                return Some(Ok(branches));
            }
        }
        self.tail.take().map(Ok)
    }
}

fn put_header(run: &Run, kind: u16, out: &mut Vec<u8>) {
    out.extend(run.page.to_le_bytes());
    out.extend(kind.to_le_bytes());
    out.extend((run.count as u16).to_le_bytes());
    out.extend((run.pages() as u32 - 1).to_le_bytes());
}

/// Fills the last page of a run, which begins at `start`.
fn pad(run: &Run, start: usize, out: &mut Vec<u8>) {
    debug_assert_eq!(out.len() - start, run.bytes);
    out.resize(start + run.pages() as usize * PAGE_BYTES, 0);
}

fn leaf(run: &Run, elements: &dyn Elements, read: &ReadValue) -> io::Result<Vec<u8>> {
    let mut page = Vec::with_capacity(run.pages() as usize * PAGE_BYTES);
    put_elements(run, elements, 0, &mut page);
    for position in run.first..run.first + run.count {
        elements.put_key(position, &mut page);
        elements.put_value(position, read, &mut page)?;
    }
    pad(run, 0, &mut page);
    Ok(page)
}

/// Appends a leaf up to its first key.
fn put_elements(run: &Run, elements: &dyn Elements, flags: u32, out: &mut Vec<u8>) {
    put_header(run, LEAF, out);
    // Relative to the element: the remaining elements come first.
    let mut offset = run.count * ELEMENT_BYTES;
    for position in run.first..run.first + run.count {
        let (key_bytes, value_bytes) = elements.sizes(position);
        out.extend(flags.to_le_bytes());
        for number in [offset, key_bytes, value_bytes] {
            out.extend((number as u32).to_le_bytes());
        }
        offset = offset + key_bytes + value_bytes - ELEMENT_BYTES;
    }
}

fn put_branch<'a>(
    run: &Run,
    children: impl Iterator<Item = (u64, &'a [u8])> + Clone,
    out: &mut Vec<u8>,
) {
    let start = out.len();
    put_header(run, BRANCH, out);
    let mut offset = run.count * ELEMENT_BYTES;
    for (page, key) in children.clone() {
        out.extend((offset as u32).to_le_bytes());
        out.extend((key.len() as u32).to_le_bytes());
        out.extend(page.to_le_bytes());
        offset = offset + key.len() - ELEMENT_BYTES;
    }
    children.for_each(|(_, key)| out.extend(key));
    pad(run, start, out);
}

fn put_meta(magic: u32, page: u64, root: u64, pages: u64, transaction: u64, out: &mut Vec<u8>) {
    let start = out.len();
    out.extend(page.to_le_bytes());
    out.extend(META.to_le_bytes());
    out.resize(start + HEADER_BYTES, 0);
    let content = out.len();
    for number in [magic, VERSION, PAGE_BYTES as u32, 0] {
        out.extend(number.to_le_bytes());
    }
    for number in [root, 0, NO_FREELIST, pages, transaction] {
        out.extend(number.to_le_bytes());
    }
    debug_assert_eq!(out.len() - content, CHECKED_BYTES);
    let sum = checksum(&out[content..]);
    out.extend(sum.to_le_bytes());
    out.resize(start + PAGE_BYTES, 0);
}
