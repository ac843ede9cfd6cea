//! Database files of bbolt, which etcd uses (docs/etcd/cli.md §5.1).

pub(crate) mod read;
#[cfg(test)]
mod tests;
pub(crate) mod write;

/// Size of the pages that are written.
pub(crate) const PAGE_BYTES: usize = 4096;

/// Sizes of the header of a page, and of an element in a branch or leaf.
pub(crate) const HEADER_BYTES: usize = 16;
const ELEMENT_BYTES: usize = 16;

/// Kinds of pages.
const BRANCH: u16 = 0x01;
const LEAF: u16 = 0x02;
const META: u16 = 0x04;

/// Flag of a leaf element whose value is a bucket.
const IS_BUCKET: u32 = 0x01;

/// Begins the content of a meta page.
pub const MAGIC: u32 = 0xED0C_DAED;

/// Replaces [`MAGIC`] in an incremental snapshot. `etcdutl` would otherwise restore it as a cluster that
/// lacks most keys.
pub(crate) const INCREMENTAL_MAGIC: u32 = u32::from_le_bytes(*b"incr");

const VERSION: u32 = 2;

/// Size of the content of a meta page, and of the part before its checksum.
const META_BYTES: usize = 64;
pub(crate) const CHECKED_BYTES: usize = 56;

/// FNV-1a with 64 bits.
pub(crate) fn checksum(meta: &[u8]) -> u64 {
    const BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0100_0000_01b3;
    let mix = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(PRIME);
    meta.iter().fold(BASIS, mix)
}
