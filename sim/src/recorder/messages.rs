//! Records the messages between members, and those that cross from one lineage to another.

use super::{Inner, Recorder};
use crate::history::What;

/// A call between members.
#[derive(Clone, Copy)]
pub(super) struct Call {
    caller: u64,
    callee: u64,
    /// The lineage of the caller.
    lineage: u64,
}

/// Identifies a message of a call between members: the number of the call, whether the message is a
/// response, and its position among the requests or responses.
pub type CallMessage = (u64, bool, u64);

impl Recorder {
    /// Registers a call from one member to another and returns its number.
    pub fn call(&self, from: u64, to: u64) -> u64 {
        let mut inner = self.inner();
        inner.calls.push(Call {
            caller: from,
            callee: to,
            lineage: self.lineage,
        });
        inner.calls.len() as u64 - 1
    }

    /// Records that a message was sent.
    pub fn sent(&self, message: CallMessage, text: String) {
        let mut inner = self.inner();
        let (call, is_answer, _) = message;
        let Some(Call { caller, callee, .. }) =
            inner.call(call).filter(|_| inner.recording.messages)
        else {
            return;
        };
        let (from, to) = if is_answer {
            (callee, caller)
        } else {
            (caller, callee)
        };
        inner.messages += 1;
        let number = inner.messages;
        inner.on_their_way.insert(message, number);
        inner.push(
            self.lineage,
            What::Sent {
                message: number,
                from,
                to,
                text,
            },
        );
    }

    /// Records that a message has arrived at `member`, which belongs to this lineage.
    pub fn arrived(&self, member: u64, message: CallMessage) {
        let mut inner = self.inner();
        if let Some(call) = inner
            .call(message.0)
            .filter(|call| call.lineage != self.lineage)
        {
            let (from, lineage) = (call.caller, call.lineage);
            inner.push(
                self.lineage,
                What::Crossed {
                    member,
                    from,
                    lineage,
                },
            );
        }
        if let Some(message) = inner.on_their_way.remove(&message) {
            inner.push(self.lineage, What::Arrived { message });
        }
    }
}

impl Inner {
    fn call(&self, number: u64) -> Option<Call> {
        self.calls.get(usize::try_from(number).ok()?).copied()
    }
}
