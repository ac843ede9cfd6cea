//! Whose permissions the watch streams of clients depend on.

use std::collections::BTreeMap;

use quorate_core::{
    View,
    auth::Author,
    kv::KeyRange,
    watch::{Hub, StreamId},
};

/// The client of a watch stream. Its token is checked only when it creates a watcher, so a watcher outlives the token,
/// and also the user's password.
#[derive(Clone, Debug, Default)]
pub struct Reader {
    /// `None` if the client is anonymous.
    pub user: Option<String>,
}

impl Reader {
    /// Returns the check of a range against the permissions in `state`.
    pub(super) fn may_read<'a>(&self, state: &'a View) -> impl Fn(&KeyRange) -> bool + use<'a> {
        let auth_revision = state.auth_revision();
        let user = self.user.clone().map(|name| Author::User {
            name,
            auth_revision,
        });
        let author = user.unwrap_or(Author::Anonymous);
        move |range| state.authorize_watch(&author, range).is_ok()
    }
}

/// The streams that the member itself reads have no entry.
#[derive(Default)]
pub(super) struct Readers(BTreeMap<StreamId, Reader>);

impl Readers {
    /// Notes who has created a watcher. While authentication is disabled, tokens are ignored, so a stream keeps the
    /// user that it has shown earlier.
    pub(super) fn note(&mut self, stream: StreamId, reader: Reader) {
        let known = self.0.entry(stream).or_default();
        known.user = reader.user.or(known.user.take());
    }

    pub(super) fn forget(&mut self, stream: StreamId) {
        self.0.remove(&stream);
    }

    pub(super) fn streams(&self) -> impl Iterator<Item = StreamId> {
        self.0.keys().copied()
    }

    /// Cancels the watchers that `state` does not permit, and returns their streams. The streams of a `deleted` user
    /// become anonymous, because a later user with the same name is somebody else.
    pub(super) fn review(
        &mut self,
        hub: &mut Hub,
        state: &View,
        deleted: Option<&str>,
    ) -> Vec<StreamId> {
        let mut affected = Vec::new();
        for (stream, reader) in &mut self.0 {
            reader.user.take_if(|user| Some(user.as_str()) == deleted);
            if state.auth_enabled() && hub.cancel_denied(*stream, reader.may_read(state)) {
                affected.push(*stream);
            }
        }
        affected
    }
}
