//! Checks the digest at the end of a snapshot.

use quorate_crypto::Sha256;

/// Length of the digest, which follows a number of whole blocks.
pub const DIGEST_BYTES: u64 = 32;
const BLOCK_BYTES: u64 = 512;

/// Why a snapshot cannot be trusted. The texts begin like etcd's.
#[derive(Debug, thiserror::Error)]
pub enum DigestError {
    /// The file has no digest.
    #[error(
        "snapshot missing hash but --skip-hash-check=false; the file is incomplete, so copy it again; if \
         it is etcd's member/snap/db, give the whole data directory, whose log has the latest writes"
    )]
    Missing,
    /// The digest does not match the content.
    #[error(
        "expected sha256 {expected}, got {found}; the file is damaged; use another copy or backup"
    )]
    Wrong {
        /// The digest in the file, in hexadecimal.
        expected: String,
        /// That of its content.
        found: String,
    },
}

/// Checks a snapshot that is read in parts.
pub struct DigestCheck {
    content: Sha256,
    /// Size of the content that was not read yet, bytes.
    left: u64,
    expected: Vec<u8>,
}

impl DigestCheck {
    /// Begins with a file of this size.
    ///
    /// # Errors
    /// [`DigestError::Missing`].
    pub fn new(file_bytes: u64) -> Result<Self, DigestError> {
        if file_bytes % BLOCK_BYTES != DIGEST_BYTES {
            return Err(DigestError::Missing);
        }
        Ok(Self {
            content: Sha256::default(),
            left: file_bytes - DIGEST_BYTES,
            expected: Vec::new(),
        })
    }

    /// Adds the next part of the file.
    pub fn update(&mut self, part: &[u8]) {
        let (content, digest) = part.split_at(self.left.min(part.len() as u64) as usize);
        self.content.update(content);
        self.left -= content.len() as u64;
        self.expected.extend_from_slice(digest);
    }

    /// Ends the file.
    ///
    /// # Errors
    /// [`DigestError::Wrong`].
    pub fn finish(self) -> Result<(), DigestError> {
        let hex = |digest: &[u8]| digest.iter().map(|byte| format!("{byte:02x}")).collect();
        let (expected, found): (String, String) =
            (hex(&self.expected), hex(&self.content.finish()));
        match expected == found {
            true => Ok(()),
            false => Err(DigestError::Wrong { expected, found }),
        }
    }
}
