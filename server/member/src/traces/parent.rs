//! The trace that a request belongs to.

use bytes::Bytes;

/// Number of requests of which a share is traced.
const MILLION: u128 = 1_000_000;

/// A trace, and the span in it that caused a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Parent {
    trace_id: u128,
    /// 0 if the request begins the trace.
    span_id: u64,
    /// Whether the spans of the trace are recorded.
    pub(super) is_sampled: bool,
}

impl Parent {
    /// Parses the header `traceparent` (W3C Trace Context, section 3.2):
    /// `00-TRACE_ID-SPAN_ID-FLAGS`, in hexadecimal digits. An invalid value is ignored, and so are
    /// additional fields of newer versions.
    pub(super) fn parse(header: &str) -> Option<Self> {
        let mut fields = header.split('-');
        let mut number = |digits: usize| {
            let field = fields.next().filter(|field| field.len() == digits)?;
            let is_hex = |digit: u8| matches!(digit, b'0'..=b'9' | b'a'..=b'f');
            let is_valid = field.bytes().all(is_hex);
            is_valid.then(|| u128::from_str_radix(field, 16).ok())?
        };
        let version = number(2)?;
        let (trace_id, span_id, flags) = (number(32)?, number(16)?, number(2)?);
        let has_more = fields.next().is_some();
        let is_valid = version != 0xff && trace_id != 0 && span_id != 0;
        (is_valid && !(version == 0 && has_more)).then_some(Self {
            trace_id,
            span_id: span_id as u64,
            is_sampled: flags & 1 == 1,
        })
    }

    /// Begins a new trace. `None` if there are no random numbers.
    pub(super) fn root() -> Option<Self> {
        let (high, low) = (getrandom::u64().ok()?, getrandom::u64().ok()?);
        Some(Self {
            trace_id: u128::from(high) << 64 | u128::from(low),
            span_id: 0,
            is_sampled: true,
        })
    }

    /// Whether this trace is among the recorded ones if `per_million` of a million are. This depends
    /// only on the id, so that all services of a trace decide alike, as in OpenTelemetry for Go.
    pub(super) fn is_among(&self, per_million: u32) -> bool {
        let position = u128::from(self.trace_id as u64 >> 1);
        position * MILLION < u128::from(per_million) << 63
    }

    pub(super) fn trace_id(&self) -> Bytes {
        Bytes::copy_from_slice(&self.trace_id.to_be_bytes())
    }

    /// Empty if the request begins the trace.
    pub(super) fn span_id(&self) -> Bytes {
        match self.span_id {
            0 => Bytes::new(),
            id => Bytes::copy_from_slice(&id.to_be_bytes()),
        }
    }
}

/// Returns the id of a new span. `None` if there are no random numbers.
pub(super) fn random_id() -> Option<Bytes> {
    let id = getrandom::u64().ok()?;
    Some(Bytes::copy_from_slice(&id.to_be_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
    const SPAN: &str = "00f067aa0ba902b7";

    #[test]
    fn parses_the_header_of_the_specification() {
        let parent = Parent::parse(&format!("00-{TRACE}-{SPAN}-01")).expect("valid");
        assert_eq!(parent.trace_id, 0x4bf9_2f35_77b3_4da6_a3ce_929d_0e0e_4736);
        assert_eq!(parent.span_id, 0x00f0_67aa_0ba9_02b7);
        assert!(parent.is_sampled);
        let unsampled = Parent::parse(&format!("00-{TRACE}-{SPAN}-00")).expect("valid");
        assert!(!unsampled.is_sampled);
        assert!(Parent::parse(&format!("01-{TRACE}-{SPAN}-01-new")).is_some());
        for invalid in [
            String::new(),
            format!("00-{TRACE}-{SPAN}"),
            format!("00-{TRACE}-{SPAN}-01-x"),
            format!("ff-{TRACE}-{SPAN}-01"),
            format!("00-{}-{SPAN}-01", TRACE.to_uppercase()),
            format!("00-{}-{SPAN}-01", "0".repeat(32)),
            format!("00-{TRACE}-{}-01", "0".repeat(16)),
            format!("00-{TRACE}-+{}-01", &SPAN[1..]),
        ] {
            assert_eq!(Parent::parse(&invalid), None, "{invalid:?}");
        }
    }

    #[test]
    fn samples_by_the_trace_id() {
        let is_among = |low: u64, per_million| {
            let parent = Parent {
                trace_id: u128::from(low),
                span_id: 0,
                is_sampled: true,
            };
            parent.is_among(per_million)
        };
        assert!(!is_among(0, 0));
        assert!(is_among(0, 1));
        assert!(is_among(u64::MAX, 1_000_000));
        assert!(!is_among(u64::MAX, 999_999));
        assert!(is_among(u64::MAX / 2 - 1, 500_000));
        assert!(!is_among(u64::MAX / 2 + 2, 500_000));
    }
}
