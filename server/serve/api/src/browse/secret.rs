//! Recognizes the Secrets of Kubernetes, which tools must not show unless they are asked to.

use memchr::memmem;

/// The beginning of a Secret as Protocol Buffers.
const PROTOBUF: &[u8] = b"k8s\0\x0a\x0c\x0a\x02v1\x12\x06Secret";

/// Whether a value is a Secret, or contains one as JSON or YAML. It may also be an object that refers to one.
/// `values/secret.js` of the console has the same rule.
pub fn is_secret(key: &[u8], value: &[u8]) -> bool {
    let is_kind = |at: usize| {
        let (before, after) = (&value[..at], value.get(at + "Secret".len()));
        let gap = before
            .iter()
            .rev()
            .take_while(|it| b"\\\"': \t\r\n".contains(it));
        let name = &before[..at - gap.count()];
        name.ends_with(b"kind") && !after.is_some_and(u8::is_ascii_alphanumeric)
    };
    key.starts_with(b"/registry/secrets/")
        || value.starts_with(PROTOBUF)
        || memmem::find_iter(value, "Secret").any(is_kind)
}
