//! Writes a database page by page. Its first pages contain the positions of others, so all positions are
//! determined before anything is written.

use super::{
    BRANCH, CHECKED_BYTES, ELEMENT_BYTES, HEADER_BYTES, IS_BUCKET, LEAF, META, PAGE_BYTES, VERSION,
    checksum,
};

/// Number of meta pages.
const META_PAGES: u64 = 2;

/// Value of the freelist's position if there is none. All pages are in use.
const NO_FREELIST: u64 = u64::MAX;

/// Minimum number of children of a branch. bbolt merges a small page with a sibling, and panics if
/// there is none. It also makes each level of a tree smaller than the one below it.
const CHILDREN_MIN: usize = 2;

/// The elements of a bucket, sorted by key. They are written once, and their sizes must not change.
pub(crate) trait Elements: Send {
    fn len(&self) -> usize;

    /// Appends the key of an element.
    fn put_key(&self, position: usize, out: &mut Vec<u8>);

    /// Appends the value of an element.
    fn put_value(&self, position: usize, out: &mut Vec<u8>);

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

    fn put_value(&self, position: usize, out: &mut Vec<u8>) {
        out.extend_from_slice(&self[position].1);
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
}

/// Distributes elements over runs of at least `count_min`, unless there are fewer in total. A run has
/// several pages only if one is too small for that.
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
        if may_end && run.bytes + size > PAGE_BYTES {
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
    fn new(elements: Box<dyn Elements>, page: &mut u64) -> Self {
        let sizes = (0..elements.len()).map(|position| elements.sizes(position));
        let sizes = sizes.map(|(key, value)| ELEMENT_BYTES + key + value);
        let leaves = paginate(sizes, 1, page);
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
        Self {
            root: children[0].0,
            elements,
            leaves,
            branches,
        }
    }
}

/// An iterator over the file in parts, which are whole pages.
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
    pub(crate) fn new(buckets: Vec<Bucket>, magic: u32) -> Self {
        let mut page = META_PAGES;
        let (names, buckets): (Vec<&str>, Vec<_>) = buckets.into_iter().unzip();
        let trees = buckets
            .into_iter()
            .map(|elements| Tree::new(elements, &mut page));
        let trees: Vec<Tree> = trees.collect();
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
        put_leaf(&root[0], &roots, IS_BUCKET, &mut tail);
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
        Self {
            trees,
            next: (0, 0),
            head: Some(head),
            tail: Some(tail),
            bytes: page * PAGE_BYTES as u64,
        }
    }

    /// Size of the whole file.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }
}

impl Iterator for Database {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        if let Some(head) = self.head.take() {
            return Some(head);
        }
        while let Some(tree) = self.trees.get_mut(self.next.0) {
            if let Some(run) = tree.leaves.get(self.next.1) {
                self.next.1 += 1;
                let mut page = Vec::with_capacity(run.pages() as usize * PAGE_BYTES);
                put_leaf(run, &*tree.elements, 0, &mut page);
                return Some(page);
            }
            self.next = (self.next.0 + 1, 0);
            let branches = std::mem::take(&mut tree.branches);
            if !branches.is_empty() {
                return Some(branches);
            }
        }
        self.tail.take()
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

fn put_leaf(run: &Run, elements: &(impl Elements + ?Sized), flags: u32, out: &mut Vec<u8>) {
    let start = out.len();
    put_header(run, LEAF, out);
    let positions = run.first..run.first + run.count;
    // Relative to the element: the remaining elements come first.
    let mut offset = run.count * ELEMENT_BYTES;
    for position in positions.clone() {
        let (key_bytes, value_bytes) = elements.sizes(position);
        out.extend(flags.to_le_bytes());
        for number in [offset, key_bytes, value_bytes] {
            out.extend((number as u32).to_le_bytes());
        }
        offset = offset + key_bytes + value_bytes - ELEMENT_BYTES;
    }
    for position in positions {
        elements.put_key(position, out);
        elements.put_value(position, out);
    }
    pad(run, start, out);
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
