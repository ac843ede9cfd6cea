//! Spellings that Go's decoder accepts in a request, but ours does not.

use prost_reflect::{Kind, MessageDescriptor};
use serde_json::Value;

/// Rewrites Base64 with line breaks, as the command `base64` writes it, and whole numbers such as `"60.0"`.
pub(crate) fn simplify(message: &mut Value, kind: &MessageDescriptor) {
    for (name, value) in message.as_object_mut().into_iter().flatten() {
        let field = kind
            .get_field_by_name(name)
            .or_else(|| kind.get_field_by_json_name(name));
        match (field, value) {
            (None, _) => {}
            (Some(field), Value::Array(items)) => items
                .iter_mut()
                .for_each(|it| simplify_value(it, field.kind())),
            (Some(field), value) => simplify_value(value, field.kind()),
        }
    }
}

fn simplify_value(value: &mut Value, kind: Kind) {
    let number = match (kind, &mut *value) {
        (Kind::Message(inner), _) => return simplify(value, &inner),
        (Kind::Bytes, Value::String(text)) => return text.retain(|it| !matches!(it, '\r' | '\n')),
        (Kind::Int64 | Kind::Uint64, Value::String(text)) => text.parse().ok(),
        (Kind::Enum(_), Value::Number(number)) => number.as_f64(),
        _ => None,
    };
    // A larger number, such as an ID, would lose digits.
    if let Some(whole) = number.filter(|it: &f64| it.fract() == 0.0 && it.abs() < 1e15) {
        *value = (whole as i64).into();
    }
}
