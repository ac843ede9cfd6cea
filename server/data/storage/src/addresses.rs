//! The file with the addresses that other members have announced. They are only tried beside the peer
//! URLs, so a member that has lost the file goes on without.

use std::{collections::BTreeMap, net::IpAddr};

use quorate_ids::MemberId;
use quorate_runtime::disk::Disk;

use super::{error::StorageError, file};

/// A text file with a line for each member, and a checksum.
pub(super) const ADDRESSES_FILE: &str = "addresses";

const TITLE: &str = "quorate addresses 1";

/// Maximum size of the file, in bytes.
const FILE_BYTES_MAX: usize = 4096;

/// The address of each member that has announced one.
pub type Addresses = BTreeMap<MemberId, IpAddr>;

/// Returns none if the file is missing or damaged. The next announcement replaces it.
pub(super) async fn load(disk: &dyn Disk) -> Result<Addresses, StorageError> {
    let content = file::read_dispensable(disk, ADDRESSES_FILE, FILE_BYTES_MAX).await?;
    Ok(content.as_deref().and_then(decode).unwrap_or_default())
}

/// Durable on return.
pub(super) async fn save(disk: &dyn Disk, addresses: &Addresses) -> Result<(), StorageError> {
    file::replace(disk, ADDRESSES_FILE, encode(addresses).into()).await
}

fn encode(addresses: &Addresses) -> String {
    let lines = addresses.iter().map(|(id, ip)| format!("{id:016x} {ip}\n"));
    file::with_checksum(format!("{TITLE}\n{}", lines.collect::<String>()))
}

fn decode(content: &[u8]) -> Option<Addresses> {
    let read = |line: &str| {
        let (id, ip) = line.split_once(' ')?;
        let id = u64::from_str_radix(id, 16).ok()?;
        Some((MemberId(id), ip.parse().ok()?))
    };
    file::checked_lines(content, TITLE)?.map(read).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_back_unless_damaged() {
        let addresses = [(0xa, "10.0.0.1"), (0xb, "fd00::2")];
        let addresses = addresses.map(|(id, ip)| (MemberId(id), ip.parse().unwrap()));
        let addresses = Addresses::from(addresses);
        let text = encode(&addresses);
        assert!(text.starts_with("quorate addresses 1\n000000000000000a 10.0.0.1\n"));
        assert_eq!(decode(text.as_bytes()), Some(addresses));
        assert_eq!(decode(text.replace("0.1", "0.2").as_bytes()), None);
    }
}
