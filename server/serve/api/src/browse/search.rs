//! Finds a text in names and values, and makes previews of values.

use std::ops::Range;

use bytes::Bytes;
use memchr::memmem::Finder;
use quorate_core::{
    View,
    kv::KeyRange,
    values::{Load, NotLoaded, ReadError},
};
use quorate_proto::insight::{FindRequest, FindResponse, Preview, Version};

use super::{Room, Scope, is_secret, items, version};

/// One call examines no more keys than this, and no further ones after this many bytes.
const EXAMINED_KEYS_MAX: usize = 20_000;
const EXAMINED_BYTES_MAX: usize = 8 << 20;

/// Maximum length of a preview, and of its part before a match.
const PREVIEW_BYTES: usize = 120;
const BEFORE_MATCH_BYTES: usize = 40;

/// A list has previews of values up to this length, as long as they are not longer than
/// [`EXAMINED_BYTES_MAX`] together.
const PREVIEWED_BYTES_MAX: u64 = 256 << 10;

/// The text of a request.
pub struct Search {
    finder: Finder<'static>,
    ignores_case: bool,
    /// Whether values are examined.
    pub reads_values: bool,
}

impl Search {
    /// Prepares the search.
    pub fn new(request: &FindRequest) -> Self {
        let mut text = request.text.to_vec();
        if request.ignore_case {
            text.make_ascii_lowercase();
        }
        Self {
            finder: Finder::new(&text).into_owned(),
            ignores_case: request.ignore_case,
            reads_values: !request.names_only,
        }
    }

    fn find(&self, bytes: &[u8]) -> Option<usize> {
        match self.ignores_case {
            true => self.finder.find(&bytes.to_ascii_lowercase()),
            false => self.finder.find(bytes),
        }
    }

    /// Returns `None` unless the key or the value has the text. If the value has it, returns a preview of this place.
    pub fn examine(&self, key: &[u8], value: &[u8]) -> Option<Option<Preview>> {
        match self.find(value).filter(|_| self.reads_values) {
            Some(at) => Some(Some(preview(key, value, line_around(value, at)))),
            None => self.find(key).map(|_| None),
        }
    }
}

fn line_around(value: &[u8], at: usize) -> Range<usize> {
    let earliest = at.saturating_sub(BEFORE_MATCH_BYTES);
    let start =
        memchr::memrchr(b'\n', &value[earliest..at]).map_or(earliest, |it| earliest + it + 1);
    start..memchr::memchr(b'\n', &value[at..]).map_or(value.len(), |it| at + it)
}

fn preview(key: &[u8], value: &[u8], part: Range<usize>) -> Preview {
    if is_secret(key, value) {
        return Preview {
            is_secret: true,
            ..Preview::default()
        };
    }
    // Does not cut a character of UTF-8.
    let boundary = |at: usize| {
        let is_start = |at: &usize| value.get(*at).is_none_or(|it| it & 0xc0 != 0x80);
        (at.saturating_sub(3)..=at).rfind(is_start).unwrap_or(at)
    };
    let end = boundary(part.end.min(part.start + PREVIEW_BYTES));
    let start = boundary(part.start).min(end);
    Preview {
        text: Bytes::copy_from_slice(&value[start..end]),
        is_cut: end < part.end,
        is_secret: false,
    }
}

/// Returns the next matches, without a header.
pub(crate) fn find(
    view: &View,
    scope: &Scope,
    request: &FindRequest,
    load: Load<'_>,
) -> Result<FindResponse, ReadError> {
    let (search, limit) = (Search::new(request), items(request.limit));
    let (mut response, mut room, mut bytes) = (FindResponse::default(), Room::default(), 0);
    let mut has_room = true;
    for range in scope.within(&KeyRange::From(request.from.clone())) {
        for key in view.outlines(&range, request.revision)? {
            let is_tired =
                response.examined as usize == EXAMINED_KEYS_MAX || bytes >= EXAMINED_BYTES_MAX;
            if is_tired || !has_room || response.matches.len() == limit {
                response.next = Bytes::copy_from_slice(key.key);
                return Ok(response);
            }
            let value = match search.reads_values {
                true => view.value_with(key.key, key.revision, load)?,
                false => None,
            };
            let value = value.unwrap_or_default();
            response.examined += 1;
            bytes += key.key.len() + value.len();
            if let Some(preview) = search.examine(key.key, &value) {
                has_room = room.take(key.key);
                let found = version(view, key);
                response.matches.push(Version { preview, ..found });
            }
        }
    }
    Ok(response)
}

/// Sets the preview of each version to the beginning of its value. Skips values that are long or unreadable.
pub(crate) fn add_previews<'a>(
    view: &View,
    versions: impl Iterator<Item = &'a mut Version>,
    load: Load<'_>,
) {
    let mut bytes = 0;
    for version in versions.filter(|it| it.value_bytes <= Some(PREVIEWED_BYTES_MAX)) {
        if bytes >= EXAMINED_BYTES_MAX {
            return;
        }
        let loaded: Result<_, NotLoaded> = view.value_with(&version.key, version.revision, load);
        if let Ok(Some(value)) = loaded {
            bytes += value.len();
            version.preview = Some(preview(&version.key, &value, 0..value.len()));
        }
    }
}
