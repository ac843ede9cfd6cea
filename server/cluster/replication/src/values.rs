//! Exchanges large values with other members. A reference names the same value on all of them.
//!
//! `repair` replaces damaged values. The transfer of a snapshot uses the same messages.

use std::iter::Peekable;

use bytes::Bytes;
use quorate_core::values::{Reference, ValueId};
use quorate_proto::peer::{ValueReference, ValuesRequest, ValuesResponse};
use quorate_storage::Values;

pub(crate) mod repair;

/// Limits of one request. A longer value is requested alone.
const REQUEST_BYTES_MAX: usize = 1 << 20;
const REQUEST_VALUES_MAX: usize = 1024;

/// Takes the values for one request. Returns `None` if there are no more.
pub(crate) fn next_batch(
    wanted: &mut Peekable<impl Iterator<Item = Reference>>,
) -> Option<Vec<Reference>> {
    let mut batch = vec![wanted.next()?];
    let mut bytes = batch[0].value_bytes();
    while batch.len() < REQUEST_VALUES_MAX
        && let Some(next) = wanted.next_if(|it| bytes + it.value_bytes() <= REQUEST_BYTES_MAX)
    {
        bytes += next.value_bytes();
        batch.push(next);
    }
    Some(batch)
}

pub(crate) fn request(batch: &[Reference]) -> ValuesRequest {
    let to_wire = |it: &Reference| ValueReference {
        main: it.id.main,
        sub: it.id.sub,
        bytes: it.bytes,
        checksum: it.checksum,
    };
    ValuesRequest {
        values: batch.iter().map(to_wire).collect(),
    }
}

/// Returns the values of a request, up to the limits.
pub(crate) fn requested(request: &ValuesRequest) -> Vec<Reference> {
    let from_wire = |it: &ValueReference| Reference {
        id: ValueId {
            main: it.main,
            sub: it.sub,
        },
        bytes: it.bytes,
        checksum: it.checksum,
    };
    next_batch(&mut request.values.iter().map(from_wire).peekable()).unwrap_or_default()
}

/// Answers another member with the values that are intact here.
pub async fn answer(values: &Values, request: &ValuesRequest) -> ValuesResponse {
    let found = values.read_available(requested(request)).await.into_iter();
    ValuesResponse {
        values: found.map(Result::unwrap_or_default).collect(),
    }
}

/// Stores the intact values of an answer to `batch`.
pub(crate) fn accept(values: &Values, batch: &[Reference], answer: ValuesResponse) {
    for (reference, value) in batch.iter().zip(answer.values) {
        // A part of the message would keep all of it in memory. A value that does not match stays missing.
        let _ = values.supply(*reference, Bytes::copy_from_slice(&value));
    }
}
