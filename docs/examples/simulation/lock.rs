//! Workers take turns to write invoices to a storage service. One is paused beyond its lease.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use quorate_sim::{Node, Result, Simulation};

/// Stands for a database or a file server.
#[derive(Default)]
struct Storage {
    /// The numbers of all invoices.
    invoices: Vec<usize>,
    newest_token: i64,
}

impl Storage {
    /// Refuses a request with an older fencing token than an earlier one had.
    fn open(&mut self, token: Option<i64>) -> Result<&mut Vec<usize>> {
        match token {
            Some(token) if token < self.newest_token => return Err("the lock was lost".into()),
            Some(token) => self.newest_token = token,
            None => {}
        }
        Ok(&mut self.invoices)
    }
}

async fn work(node: Node, storage: &Mutex<Storage>, is_fenced: bool) -> Result {
    let mutex = node.client().mutex("invoices", Duration::from_secs(3));
    let storage = || storage.lock().expect("not poisoned");
    while !node.is_ending() {
        let guard = mutex.lock().await?;
        // The fix is to send this token with each request.
        let token = is_fenced.then(|| guard.token());
        let number = storage().open(token)?.len() + 1;
        node.note(format!("has the lock, prepares invoice {number}"));
        node.sleep(Duration::from_millis(500)).await;
        storage().open(token)?.push(number);
        node.note(format!("writes invoice {number}"));
        guard.unlock().await?;
    }
    Ok(())
}

fn simulation(is_fenced: bool) -> Simulation {
    let (mut simulation, storage) = (Simulation::new(), Arc::<Mutex<Storage>>::default());
    for name in ["worker-1", "worker-2"] {
        let storage = storage.clone();
        simulation = simulation.node(name, async move |node| {
            work(node, &storage, is_fenced).await
        });
    }
    simulation.invariant("invoice numbers are unique", move || {
        storage
            .lock()
            .expect("not poisoned")
            .invoices
            .is_sorted_by(|one, next| one < next)
    })
}

#[test]
#[should_panic = "invoice numbers are unique"]
fn bug() {
    simulation(false).run();
}

#[test]
fn fixed() {
    simulation(true).run();
}
