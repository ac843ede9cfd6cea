//! How far a member has started. At each stage, the peer port gets new services.

use std::sync::Arc;

use quorate_node::Node;
use quorate_proto::refusal::Refusal;
use quorate_storage::Values;
use tonic::Status;

/// What a member can use so far to answer other members.
#[derive(Clone)]
pub(crate) enum Stage {
    /// It has only its identity.
    Identified,
    /// Its directory is open. Members that replay their logs may need each other's values before any of
    /// them has started Raft.
    Open(Values),
    /// It takes part in its cluster.
    TakingPart(Arc<Node>),
}

impl Stage {
    pub(crate) fn node(&self) -> Result<&Arc<Node>, Status> {
        self.any_node().ok_or_else(|| Refusal::NotJoined.into())
    }

    pub(crate) fn any_node(&self) -> Option<&Arc<Node>> {
        match self {
            Self::Identified | Self::Open(_) => None,
            Self::TakingPart(node) => Some(node),
        }
    }

    pub(crate) fn values(&self) -> Result<&Values, Status> {
        match self {
            Self::Identified => Err(Refusal::NotJoined.into()),
            Self::Open(values) => Ok(values),
            Self::TakingPart(node) => Ok(node.values()),
        }
    }
}
