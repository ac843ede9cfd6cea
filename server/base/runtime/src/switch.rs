//! A flag that can be turned on and off, and that many tasks can wait for.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use crate::Changes;

/// Unlike a [`Signal`](crate::Signal), a switch can be turned off again. It begins off. Clones share the state.
#[derive(Clone, Debug, Default)]
pub struct Switch(Arc<(AtomicBool, Changes)>);

impl Switch {
    /// Turns the switch on or off.
    pub fn set(&self, is_on: bool) {
        if self.0.0.swap(is_on, Ordering::AcqRel) != is_on {
            self.0.1.announce();
        }
    }

    /// Whether the switch is on.
    pub fn is_on(&self) -> bool {
        self.0.0.load(Ordering::Acquire)
    }

    /// Waits until the switch has this position. Returns immediately if it has.
    pub async fn until(&self, is_on: bool) {
        let has_position = || (self.is_on() == is_on).then_some(());
        self.0.1.until(has_position).await;
    }
}
