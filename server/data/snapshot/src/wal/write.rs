//! Writes a log as etcd does, for tests and the simulator.

use prost::Message;

use super::{
    CRC, ENTRY, LENGTH_BYTES, METADATA, Record, SNAPSHOT, STATE, WalEntry, WalOwner, WalPosition,
    WalState,
};

/// The first file of a log.
#[derive(Clone, Debug)]
pub struct WalWriter {
    content: Vec<u8>,
    crc: u32,
}

impl WalWriter {
    /// Begins the log of this member.
    pub fn new(owner: WalOwner) -> Self {
        let (content, crc) = (Vec::new(), 0);
        let mut writer = Self { content, crc };
        writer.add(CRC, &());
        writer.add(METADATA, &owner);
        writer
    }

    /// Appends an entry.
    pub fn entry(&mut self, entry: &WalEntry) {
        self.add(ENTRY, entry);
    }

    /// Records the term and the commit index.
    pub fn state(&mut self, state: WalState) {
        self.add(STATE, &state);
    }

    /// Records a snapshot.
    pub fn snapshot(&mut self, last: WalPosition) {
        self.add(SNAPSHOT, &last);
    }

    /// The file so far.
    pub fn content(&self) -> &[u8] {
        &self.content
    }

    fn add(&mut self, kind: i64, message: &impl Message) {
        let data = message.encode_to_vec();
        self.crc = crc32c::crc32c_append(self.crc, &data);
        let (crc, data) = (self.crc, data.into());
        let record = Record { kind, crc, data }.encode_to_vec();
        self.content.extend((record.len() as u64).to_le_bytes());
        self.content.extend(record);
        let padded = self.content.len().next_multiple_of(LENGTH_BYTES);
        self.content.resize(padded, 0);
    }
}
