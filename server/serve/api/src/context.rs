//! The state that all services share.

use std::{borrow::Borrow, ops::Deref, sync::Arc};

use futures_util::TryFutureExt as _;
use quorate_auth::{SimpleToken, SimpleTokens, Tokens};
use quorate_core::{
    Command, Error, Response as Outcome, View,
    auth::{AuthError, Author},
    values::{self, Load, ReadError},
};
use quorate_ids::Index;
use quorate_node::{Node, NodeError};
use quorate_probe::probe;
use quorate_proto::etcdserverpb::ResponseHeader;
use quorate_replication::replica::Reader;
use quorate_runtime::{
    Signal,
    stages::{self, Stages},
};

use super::{audit, caller::Caller, errors::ApiError};

/// The node, and the signal that ends streams. Clones share both.
#[derive(Clone)]
pub(super) struct Context {
    pub(super) node: SharedNode,
    pub(super) stop: Signal,
}

/// The node behind a trait object. Otherwise rustc proves again for each handler that every part of the
/// node may be shared between threads, which slows down this crate's type check.
#[derive(Clone)]
pub(super) struct SharedNode(Arc<dyn Borrow<Arc<Node>> + Send + Sync>);

impl Deref for SharedNode {
    type Target = Arc<Node>;

    fn deref(&self) -> &Arc<Node> {
        (*self.0).borrow()
    }
}

impl Context {
    pub(super) fn new(node: Arc<Node>, stop: Signal) -> Self {
        let node = SharedNode(Arc::new(node));
        Self { node, stop }
    }

    /// Returns the header of a response with this revision (docs/etcd/api.md §1.1).
    pub(super) fn header(&self, revision: i64) -> ResponseHeader {
        ResponseHeader {
            cluster_id: self.node.cluster_id().get(),
            member_id: self.node.member_id().get(),
            revision,
            raft_term: self.node.term().get(),
        }
    }

    /// Returns a header with the store's current revision on this member.
    pub(super) fn header_now(&self) -> ResponseHeader {
        self.header(self.store_revision())
    }

    /// Returns the store's current revision on this member.
    pub(super) fn store_revision(&self) -> i64 {
        self.node.with_state(|state| state.revision())
    }

    /// Returns the user who makes a call, by the state of this member. While authentication is
    /// disabled, callers are anonymous.
    ///
    /// # Errors
    /// [`ApiError::InvalidAuthToken`], and the errors of [`Node::caught_up`].
    pub(super) async fn author(&self, caller: &Caller) -> Result<Author, ApiError> {
        let author = self.verify(caller).await?;
        if let (Author::User { name, .. }, Some(_)) = (&author, &self.node.replica().audit_log) {
            stages::set_user(name);
        }
        Ok(author)
    }

    async fn verify(&self, caller: &Caller) -> Result<Author, ApiError> {
        self.node.caught_up().await?;
        if !self.node.with_state(|state| state.auth_enabled()) {
            return Ok(Author::Anonymous);
        }
        let Some(token) = caller.token() else {
            return Ok(self.certificate_author(caller));
        };
        let author = match &self.node.auth().tokens {
            Tokens::Simple(tokens) => Box::pin(self.simple_author(tokens, token)).await?,
            Tokens::Jwt(tokens) => tokens
                .verify(token)
                .map(|(name, auth_revision)| Author::User {
                    name,
                    auth_revision,
                }),
        };
        author.ok_or(ApiError::InvalidAuthToken)
    }

    /// Returns the user whose name is in a client certificate. A certificate without a name stands
    /// for a user that does not exist.
    fn certificate_author(&self, caller: &Caller) -> Author {
        match caller.common_name() {
            None => Author::Anonymous,
            Some(name) => Author::User {
                name: name.to_owned(),
                auth_revision: self.node.with_state(|state| state.auth_revision()),
            },
        }
    }

    /// Returns the user of a simple token. Simple tokens are always valid for the current auth
    /// revision. If this member may not have applied the login yet, waits until it has (corner case
    /// 128).
    ///
    /// # Errors
    /// Those of [`Node::read_barrier`]. A member that cannot know the token must not call it invalid.
    async fn simple_author(
        &self,
        tokens: &SimpleTokens,
        token: &str,
    ) -> Result<Option<Author>, ApiError> {
        let Some(token) = SimpleToken::parse(token) else {
            return Ok(None);
        };
        let applied_index = || self.node.with_state(|state| state.applied_index());
        probe!(TokenAwaited if applied_index() < token.index);
        // The index of a token from before a restore may never be reached. But a login that was
        // answered has been applied after a read barrier.
        tokio::select! {
            biased;
            () = self.node.applied(Index(token.index)) => {}
            passed = self.node.read_barrier() => passed?,
        }
        let user = tokens.user(token);
        probe!(TokenInvalid if user.is_none());
        let auth_revision = self.node.with_state(|state| state.auth_revision());
        Ok(user.map(|name| Author::User {
            name: name.to_string(),
            auth_revision,
        }))
    }

    /// Returns the caller if it has the permission. If this member's state denies it, checks again
    /// after the member has applied everything that was acknowledged before the call.
    ///
    /// # Errors
    /// The errors of [`Self::author`] and [`Node::read_barrier`], and the reason for the denial.
    pub(super) async fn permit(
        &self,
        caller: &Caller,
        may: impl Fn(&View, &Author) -> Result<(), Error>,
    ) -> Result<Author, ApiError> {
        match self.permit_here(caller, &may).await {
            Err(ApiError::Node(NodeError::Refused(_))) => {}
            answer => return answer,
        }
        // If this fails, its error is returned instead of a denial that may be outdated.
        Box::pin(self.node.read_barrier()).await?;
        let answer = self.permit_here(caller, &may).await;
        probe!(PermittedAfterBarrier if answer.is_ok());
        answer
    }

    /// Like [`Self::permit`], for a watcher. Returns whose permissions it depends on from now on.
    pub(super) async fn permit_reader(
        &self,
        caller: &Caller,
        may: impl Fn(&View, &Author) -> Result<(), Error>,
    ) -> Result<Reader, ApiError> {
        let mut author = self.permit(caller, &may).await?;
        // A member that has not applied `auth enable` yet ignores the token, and would cancel the watcher right away.
        if author == Author::Anonymous && caller.token().is_some() {
            Box::pin(self.node.read_barrier()).await?;
            author = self.permit(caller, &may).await?;
        }
        let user = match author {
            Author::User { name, .. } => Some(name),
            _ if caller.token().is_some() => None,
            // A certificate will name the user as soon as authentication is enabled.
            _ => caller.common_name().map(str::to_owned),
        };
        Ok(Reader { user })
    }

    /// Runs a request in a stream of `method`. The audit log gets a refusal, whose key or subject `describe` sets.
    pub(super) async fn in_stream<T>(
        &self,
        method: &str,
        caller: &Caller,
        describe: impl FnOnce(),
        request: impl Future<Output = Result<T, ApiError>>,
    ) -> Result<T, ApiError> {
        let mut stages = Stages::default();
        let result = stages::measure(&mut stages, request.inspect_err(|_| describe())).await;
        if let Err(error) = &result {
            let refusal = Some(&error.clone().into());
            audit::record(
                &self.node,
                method,
                caller.client.as_deref(),
                &stages,
                refusal,
            );
        }
        result
    }

    async fn permit_here(
        &self,
        caller: &Caller,
        may: impl Fn(&View, &Author) -> Result<(), Error>,
    ) -> Result<Author, ApiError> {
        let author = self.author(caller).await?;
        self.node.with_keys(|state| may(state, &author)).await?;
        Ok(author)
    }

    /// Executes a command as the caller. Returns the store's revision and the response.
    ///
    /// # Errors
    /// The errors of [`Self::author`] and [`Node::propose`].
    pub(super) async fn propose(
        &self,
        caller: &Caller,
        command: Command,
    ) -> Result<(i64, Outcome), ApiError> {
        // Commands that would be rejected when they are applied should not get into the log.
        let may = |state: &View, author: &Author| {
            if state.auth_enabled() {
                // For a command that needs the role `root`, the permission is checked before
                // everything else.
                if matches!(command, Command::Compact { .. }) {
                    state.authorize(author, &command)?;
                }
                state.check_alarms(&command)?;
                state.authorize(author, &command)?;
            }
            Ok(())
        };
        let mut author = self.permit(caller, may).await?;
        loop {
            let refusal = match self
                .node
                .propose_for(caller.client.clone(), &author, &command)
                .await
            {
                Err(NodeError::Refused(Error::Auth(
                    refusal @ (AuthError::AuthOldRevision | AuthError::UserEmpty),
                ))) => refusal,
                answer => return Ok(answer?),
            };
            // Users or roles have changed meanwhile, which does not invalidate a simple token. Or
            // this member did not know yet that authentication is enabled, and ignored the token.
            let now = self.permit(caller, may).await?;
            if now == author {
                return Err(refusal.into());
            }
            probe!(ProposedForNewRights);
            author = now;
        }
    }

    /// Runs a read that may need stored values on another thread.
    ///
    /// # Errors
    /// The refusal of the read, or a value cannot be read.
    pub(super) async fn with_values<T: Send + 'static>(
        &self,
        mut read: impl FnMut(Load<'_>) -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let computed = self
            .node
            .values()
            .compute(move |load| values::refusal(read(load)));
        Ok(Box::pin(computed).await??)
    }
}
