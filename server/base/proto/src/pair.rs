//! Encodes a key-value pair of the core as an `mvccpb.KeyValue`, without copying it into a message.

use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len};
use quorate_core::{kv::LeaseId, selection::Pair};

/// Numbers of the fields in `kv.proto`.
mod field {
    pub(super) const KEY: u32 = 1;
    pub(super) const CREATE_REVISION: u32 = 2;
    pub(super) const MOD_REVISION: u32 = 3;
    pub(super) const VERSION: u32 = 4;
    pub(super) const VALUE: u32 = 5;
    pub(super) const LEASE: u32 = 6;
}

/// Size of the encoded pair with a value of this length, which need not be in the pair.
pub fn encoded_len(pair: &Pair<'_>, value_bytes: usize) -> usize {
    let bytes = |len| match len {
        0 => 0,
        len => key_len(field::KEY) + encoded_len_varint(len as u64) + len,
    };
    let number = |number| key_len(field::LEASE) + encoded_len_varint(number);
    let numbers = numbers(pair).map(|(_, it)| number(it)).sum::<usize>();
    bytes(pair.key.len()) + numbers + bytes(value_bytes) + lease(pair).map_or(0, number)
}

/// Appends the encoded pair.
pub fn encode(pair: &Pair<'_>, out: &mut Vec<u8>) {
    encode_before_value(pair, pair.value.len(), out);
    out.extend_from_slice(pair.value);
    encode_after_value(pair, out);
}

/// Appends the beginning of the encoded pair, up to the length of the value.
pub fn encode_before_value(pair: &Pair<'_>, value_bytes: usize, out: &mut Vec<u8>) {
    put_bytes_len(field::KEY, pair.key.len(), out);
    out.extend_from_slice(pair.key);
    for (field, number) in numbers(pair) {
        put_number(field, number, out);
    }
    put_bytes_len(field::VALUE, value_bytes, out);
}

/// Appends what follows the value.
pub fn encode_after_value(pair: &Pair<'_>, out: &mut Vec<u8>) {
    if let Some(lease) = lease(pair) {
        put_number(field::LEASE, lease, out);
    }
}

/// The numbers before the value, with their fields. As usual in protobuf, 0 is omitted.
fn numbers(pair: &Pair<'_>) -> impl Iterator<Item = (u32, u64)> + use<> {
    let numbers = [
        (field::CREATE_REVISION, pair.create_revision),
        (field::MOD_REVISION, pair.mod_revision),
        (field::VERSION, pair.version),
    ];
    let numbers = numbers.into_iter().filter(|(_, number)| *number != 0);
    numbers.map(|(field, number)| (field, number.cast_unsigned()))
}

fn lease(pair: &Pair<'_>) -> Option<u64> {
    pair.lease.map(|lease| LeaseId::get(lease).cast_unsigned())
}

/// An empty field is omitted.
fn put_bytes_len(field: u32, len: usize, out: &mut Vec<u8>) {
    if len > 0 {
        encode_key(field, WireType::LengthDelimited, out);
        encode_varint(len as u64, out);
    }
}

fn put_number(field: u32, number: u64, out: &mut Vec<u8>) {
    encode_key(field, WireType::Varint, out);
    encode_varint(number, out);
}
