//! Short forms of the most common calls.

use bytes::Bytes;
use quorate_proto::{
    etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest},
    mvccpb::KeyValue,
};
use tonic::Status;

use crate::Client;

/// Number of keys that [`Client::list`] reads with one request.
const PAGE_KEYS: i64 = 1000;

impl Client {
    /// Puts a key. Returns the revision of the change.
    ///
    /// # Errors
    /// See [`Client::call`].
    pub async fn put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<i64, Status> {
        let request = PutRequest {
            key: copy(key),
            value: copy(value),
            ..Default::default()
        };
        let response = self.call(request).await?;
        Ok(response.header.map_or(0, |header| header.revision))
    }

    /// Reads a key.
    ///
    /// # Errors
    /// See [`Client::call`].
    pub async fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<KeyValue>, Status> {
        let request = RangeRequest {
            key: copy(key),
            ..Default::default()
        };
        Ok(self.call(request).await?.kvs.pop())
    }

    /// Reads all keys with this prefix.
    ///
    /// # Errors
    /// See [`Client::call`].
    pub async fn get_prefix(&self, prefix: impl AsRef<[u8]>) -> Result<Vec<KeyValue>, Status> {
        let (key, range_end) = prefix_range(prefix);
        let request = RangeRequest {
            key,
            range_end,
            ..Default::default()
        };
        Ok(self.call(request).await?.kvs)
    }

    /// Reads all keys with this prefix in pages, as they were at a revision; 0 means the current one.
    /// Returns them with that revision.
    ///
    /// # Errors
    /// See [`Client::call`]. `OUT_OF_RANGE` if the revision is compacted before the last page is read.
    pub async fn list(
        &self,
        prefix: impl AsRef<[u8]>,
        revision: i64,
    ) -> Result<(Vec<KeyValue>, i64), Status> {
        let (key, range_end) = prefix_range(prefix);
        let mut request = RangeRequest {
            key,
            range_end,
            revision,
            limit: PAGE_KEYS,
            ..Default::default()
        };
        let mut kvs = Vec::new();
        loop {
            let page = self.call(request.clone()).await?;
            if request.revision <= 0 {
                request.revision = page.header.unwrap_or_default().revision;
            }
            kvs.extend(page.kvs);
            match kvs.last().filter(|_| page.more) {
                Some(last) => request.key = [&last.key[..], b"\0"].concat().into(),
                None => return Ok((kvs, request.revision)),
            }
        }
    }

    /// Deletes a key. Returns whether it existed.
    ///
    /// # Errors
    /// See [`Client::call`].
    pub async fn delete(&self, key: impl AsRef<[u8]>) -> Result<bool, Status> {
        let request = DeleteRangeRequest {
            key: copy(key),
            ..Default::default()
        };
        Ok(self.call(request).await?.deleted > 0)
    }
}

/// Returns `key` and `range_end` of a request for all keys with this prefix.
pub fn prefix_range(prefix: impl AsRef<[u8]>) -> (Bytes, Bytes) {
    const ALL: Bytes = Bytes::from_static(b"\0");
    let prefix = prefix.as_ref();
    let Some(last) = prefix.iter().rposition(|byte| *byte < u8::MAX) else {
        // There is no end. An empty key is invalid.
        return (if prefix.is_empty() { ALL } else { copy(prefix) }, ALL);
    };
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    (copy(prefix), end.into())
}

pub(crate) fn copy(bytes: impl AsRef<[u8]>) -> Bytes {
    Bytes::copy_from_slice(bytes.as_ref())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_of_a_prefix_ends_before_the_next_key() {
        for (prefix, key, range_end) in [
            (&b"a/"[..], &b"a/"[..], &b"a0"[..]),
            (b"a\xff\xff", b"a\xff\xff", b"b"),
            (b"\xff", b"\xff", b"\0"),
            (b"", b"\0", b"\0"),
        ] {
            let range = prefix_range(prefix);
            assert_eq!((&*range.0, &*range.1), (key, range_end), "{prefix:?}");
        }
    }
}
