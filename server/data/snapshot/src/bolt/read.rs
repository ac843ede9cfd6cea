//! Reads a database. A snapshot is never changed, so neither the freelist nor transactions matter.

use std::io::{self, Read, Seek, SeekFrom};

use super::{
    BRANCH, CHECKED_BYTES, ELEMENT_BYTES, HEADER_BYTES, INCREMENTAL_MAGIC, IS_BUCKET, LEAF, MAGIC,
    META_BYTES, PAGE_BYTES, VERSION, checksum,
};

/// Possible sizes of a page: that of the machine that has created the file.
const PAGE_BYTES_MAX: u64 = 64 << 10;

/// Size of the value of a bucket without its content.
const BUCKET_BYTES: usize = 16;

/// Why a file cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file cannot be read.
    #[error("cannot read the file: {0}")]
    Io(#[from] io::Error),
    /// There is no valid meta page.
    #[error("not a database of etcd")]
    NotADatabase,
    /// A page is invalid.
    #[error("the database is damaged: page {page} {reason}")]
    Damaged {
        /// Number of the page.
        page: u64,
        /// What is wrong, as the end of a sentence.
        reason: &'static str,
    },
}

/// An opened database.
pub(crate) struct Database<R> {
    source: R,
    page_bytes: u64,
    pages: u64,
    root: u64,
}

/// Where the elements of a bucket begin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Root {
    Page(u64),
    /// The bucket is so small that its only page is stored in the value, at this offset of the file.
    Inline(Vec<u8>, u64),
}

/// An element of a leaf.
pub(crate) struct Element<'a> {
    pub(crate) key: &'a [u8],
    pub(crate) value: &'a [u8],
    /// Offset of the value in the file.
    pub(crate) offset: u64,
    is_bucket: bool,
}

impl<R: Read + Seek> Database<R> {
    pub(crate) fn open(mut source: R) -> Result<Self, FileError> {
        // Page 0 is at the beginning, and page 1 at one of the possible sizes.
        let mut sizes = vec![0];
        let mut size = PAGE_BYTES as u64;
        while size <= PAGE_BYTES_MAX {
            sizes.push(size);
            size *= 2;
        }
        let mut best: Option<Meta> = None;
        for offset in sizes {
            let found = read_meta(&mut source, offset)?;
            let found = found.filter(|meta| offset == 0 || offset == meta.page_bytes);
            if let Some(meta) = found
                && best
                    .as_ref()
                    .is_none_or(|best| best.transaction < meta.transaction)
            {
                best = Some(meta);
            }
        }
        let meta = best.ok_or(FileError::NotADatabase)?;
        let stored_pages = source.seek(SeekFrom::End(0))? / meta.page_bytes;
        Ok(Self {
            source,
            page_bytes: meta.page_bytes,
            pages: meta.pages.min(stored_pages),
            root: meta.root,
        })
    }

    /// Returns all buckets at the top level.
    pub(crate) fn buckets(&mut self) -> Result<Vec<(Vec<u8>, Root)>, FileError> {
        let mut buckets = Vec::new();
        let root = Root::Page(self.root);
        self.for_each(&root, |element| {
            let value = element.value;
            if !element.is_bucket || value.len() < BUCKET_BYTES {
                return Err("has no bucket where one is expected");
            }
            let root = match u64_at(value, 0) {
                0 => Root::Inline(
                    value[BUCKET_BYTES..].to_vec(),
                    element.offset + BUCKET_BYTES as u64,
                ),
                page => Root::Page(page),
            };
            buckets.push((element.key.to_vec(), root));
            Ok(())
        })?;
        Ok(buckets)
    }

    /// Calls `visit` with each element, in ascending order.
    pub(crate) fn for_each(
        &mut self,
        root: &Root,
        mut visit: impl FnMut(Element<'_>) -> Result<(), &'static str>,
    ) -> Result<(), FileError> {
        let root = match root {
            Root::Page(page) => *page,
            Root::Inline(page, offset) => {
                let visited = visit_leaf(page, *offset, &mut visit);
                return visited.map_err(|reason| FileError::Damaged { page: 0, reason });
            }
        };
        let (mut waiting, mut visited) = (vec![root], 0);
        while let Some(number) = waiting.pop() {
            let damaged = |reason| FileError::Damaged {
                page: number,
                reason,
            };
            visited += 1;
            if visited > self.pages {
                return Err(damaged("is part of a cycle"));
            }
            let page = self.read(number)?;
            match u16_at(&page, 8) {
                LEAF => visit_leaf(&page, number * self.page_bytes, &mut visit).map_err(damaged)?,
                BRANCH => {
                    let children = waiting.len();
                    for position in 0..u16_at(&page, 10).into() {
                        let element = HEADER_BYTES + position * ELEMENT_BYTES;
                        if element + ELEMENT_BYTES > page.len() {
                            return Err(damaged("is too short"));
                        }
                        waiting.push(u64_at(&page, element + 8));
                    }
                    waiting[children..].reverse();
                }
                _ => return Err(damaged("is neither a branch nor a leaf")),
            }
        }
        Ok(())
    }

    /// Reads a page with those that belong to it.
    fn read(&mut self, number: u64) -> Result<Vec<u8>, FileError> {
        let damaged = |reason| FileError::Damaged {
            page: number,
            reason,
        };
        if number >= self.pages {
            return Err(damaged("is outside of the file"));
        }
        self.source
            .seek(SeekFrom::Start(number * self.page_bytes))?;
        let mut page = vec![0; self.page_bytes as usize];
        self.source.read_exact(&mut page)?;
        if u64_at(&page, 0) != number {
            return Err(damaged("has the number of another page"));
        }
        let more = u64::from(u32_at(&page, 12));
        if more >= self.pages - number {
            return Err(damaged("ends outside of the file"));
        }
        page.resize(((more + 1) * self.page_bytes) as usize, 0);
        self.source
            .read_exact(&mut page[self.page_bytes as usize..])?;
        Ok(page)
    }
}

fn visit_leaf(
    page: &[u8],
    page_offset: u64,
    visit: &mut impl FnMut(Element<'_>) -> Result<(), &'static str>,
) -> Result<(), &'static str> {
    const TOO_SHORT: &str = "is too short";
    if page.len() < HEADER_BYTES {
        return Err(TOO_SHORT);
    }
    for position in 0..u16_at(page, 10).into() {
        let start = HEADER_BYTES + position * ELEMENT_BYTES;
        let element = page.get(start..start + ELEMENT_BYTES).ok_or(TOO_SHORT)?;
        let [flags, offset, key, value] = [0, 4, 8, 12].map(|at| u32_at(element, at) as usize);
        let data = page.get(start + offset..).ok_or(TOO_SHORT)?;
        let (key, rest) = data.split_at_checked(key).ok_or(TOO_SHORT)?;
        let value = rest.get(..value).ok_or(TOO_SHORT)?;
        visit(Element {
            key,
            value,
            offset: page_offset + (start + offset + key.len()) as u64,
            is_bucket: flags == IS_BUCKET as usize,
        })?;
    }
    Ok(())
}

struct Meta {
    page_bytes: u64,
    pages: u64,
    root: u64,
    transaction: u64,
}

/// Returns the content of a meta page, or `None` if there is no valid one.
fn read_meta(source: &mut (impl Read + Seek), offset: u64) -> Result<Option<Meta>, FileError> {
    source.seek(SeekFrom::Start(offset))?;
    let mut page = [0; HEADER_BYTES + META_BYTES];
    match source.read_exact(&mut page) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        result => result?,
    }
    let meta = &page[HEADER_BYTES..];
    let is_valid = [MAGIC, INCREMENTAL_MAGIC].contains(&u32_at(meta, 0))
        && u32_at(meta, 4) == VERSION
        && checksum(&meta[..CHECKED_BYTES]) == u64_at(meta, CHECKED_BYTES);
    let page_bytes = u64::from(u32_at(meta, 8));
    let is_possible = (1 << 10..=PAGE_BYTES_MAX).contains(&page_bytes);
    Ok((is_valid && is_possible).then(|| Meta {
        page_bytes,
        root: u64_at(meta, 16),
        pages: u64_at(meta, 40),
        transaction: u64_at(meta, 48),
    }))
}

fn u16_at(bytes: &[u8], at: usize) -> u16 {
    u16::from_le_bytes([bytes[at], bytes[at + 1]])
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from(u16_at(bytes, at)) | u32::from(u16_at(bytes, at + 2)) << 16
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from(u32_at(bytes, at)) | u64::from(u32_at(bytes, at + 4)) << 32
}
