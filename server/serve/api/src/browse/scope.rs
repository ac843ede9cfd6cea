//! The keys that a request is about.

use bytes::Bytes;
use quorate_core::kv::KeyRange;
use quorate_proto::insight;
use tonic::Status;

/// Maximum number of ranges in a request.
const RANGES_MAX: usize = 1000;

/// The keys with a prefix that are in any of some ranges, such as those that a user may read.
#[derive(Clone, Debug)]
pub struct Scope {
    /// Ordered, and no two touch each other.
    spans: Vec<Span>,
}

#[derive(Clone, Debug)]
struct Span {
    start: Bytes,
    /// Exclusive. `None` if there is no end.
    end: Option<Bytes>,
}

/// A request has too many ranges.
#[derive(Debug, thiserror::Error)]
#[error("the request has more than {RANGES_MAX} ranges")]
pub struct TooManyRanges;

impl From<TooManyRanges> for Status {
    fn from(error: TooManyRanges) -> Self {
        Self::invalid_argument(error.to_string())
    }
}

impl Scope {
    /// No ranges mean all keys with the prefix.
    ///
    /// # Errors
    /// There are too many ranges.
    pub fn new(prefix: &[u8], ranges: &[insight::KeyRange]) -> Result<Self, TooManyRanges> {
        if ranges.len() > RANGES_MAX {
            return Err(TooManyRanges);
        }
        let all = Span::of(&KeyRange::with_prefix(prefix));
        if ranges.is_empty() {
            return Ok(Self { spans: vec![all] });
        }
        let given = ranges
            .iter()
            .map(|it| KeyRange::from_wire(it.key.clone(), it.range_end.clone()));
        let mut spans: Vec<Span> = given
            .filter_map(|it| Span::of(&it).intersect(&all))
            .collect();
        spans.sort_by(|one, other| one.start.cmp(&other.start));
        spans.dedup_by(|later, earlier| {
            let touches = earlier.end.as_ref().is_none_or(|end| later.start <= *end);
            if touches {
                let ends = earlier.end.take().zip(later.end.take());
                earlier.end = ends.map(|(one, other)| one.max(other));
            }
            touches
        });
        Ok(Self { spans })
    }

    /// The parts of the scope, in key order.
    pub fn ranges(&self) -> impl Iterator<Item = KeyRange> {
        self.spans.iter().map(Span::range)
    }

    /// The parts of the scope that are in a range.
    pub fn within(&self, range: &KeyRange) -> Vec<KeyRange> {
        let other = Span::of(range);
        let first = self
            .spans
            .partition_point(|span| span.ends_before(&other.start));
        let parts = self.spans[first..]
            .iter()
            .map_while(|span| span.intersect(&other));
        parts.map(|span| span.range()).collect()
    }

    pub(super) fn contains(&self, key: &[u8]) -> bool {
        let first = self.spans.partition_point(|span| span.ends_before(key));
        self.spans
            .get(first)
            .is_some_and(|span| *span.start <= *key)
    }
}

impl Span {
    fn of(range: &KeyRange) -> Self {
        let end = match range {
            KeyRange::Key(key) => Some(successor(key)),
            KeyRange::Range { end, .. } => Some(end.clone()),
            KeyRange::From(_) => None,
        };
        Self {
            start: range.start().clone(),
            end,
        }
    }

    /// A single key is returned as such, because etcd does not let a permission for it cover an interval.
    fn range(&self) -> KeyRange {
        let start = self.start.clone();
        match self.end.clone() {
            Some(end) if end == successor(&start) => KeyRange::Key(start),
            Some(end) => KeyRange::Range { start, end },
            None => KeyRange::From(start),
        }
    }

    fn ends_before(&self, key: &[u8]) -> bool {
        self.end.as_ref().is_some_and(|end| **end <= *key)
    }

    fn intersect(&self, other: &Self) -> Option<Self> {
        let common = Self {
            start: (&self.start).max(&other.start).clone(),
            end: self.end.iter().chain(&other.end).min().cloned(),
        };
        (!common.ends_before(&common.start)).then_some(common)
    }
}

/// The smallest key that is greater than this one.
pub(super) fn successor(key: &[u8]) -> Bytes {
    [key, b"\0"].concat().into()
}
