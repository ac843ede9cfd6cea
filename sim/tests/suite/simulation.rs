//! `Simulation`: its faults, and what it says about mistakes in a test.

use quorate_sim::Simulation;

fn calm() -> Simulation {
    Simulation::new()
        .seeds(1..=1)
        .without_random_faults()
        .duration(std::time::Duration::from_secs(2))
}

#[test]
#[cfg(not(madsim))]
#[should_panic = "run `cargo simulate`"]
fn an_ordinary_build_says_what_to_do() {
    calm().node("a", async |_| Ok(())).run();
}

#[cfg(madsim)]
mod simulated {
    use std::{
        future::pending,
        process,
        sync::Mutex,
        thread,
        time::{Duration, Instant, SystemTime},
    };

    use quorate_sim::NodeFault;

    use super::calm;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn each_scripted_fault_has_its_effect() {
        use NodeFault::*;
        static STARTS: Mutex<Vec<&str>> = Mutex::new(Vec::new());
        let mut simulation = calm();
        let faults = [
            ("crash", Crash),
            ("pause", Pause),
            ("isolate", Isolate),
            ("lose", LoseResponses),
            ("rate", ClockRate(-500_000)),
            ("jump", ClockJump(60_000)),
        ];
        for (name, fault) in faults {
            simulation = simulation
                .node_fault(4 * SECOND, name, fault, 8 * SECOND)
                .node(name, async move |node| {
                    STARTS.lock().unwrap().push(name);
                    let (client, began) = (node.client(), Instant::now());
                    println!("output does not disturb the verdict");
                    client.get(name).await.unwrap();
                    node.sleep(5 * SECOND - began.elapsed()).await;
                    let expected_s = match fault {
                        Pause => 12,
                        ClockRate(_) => 6,
                        _ => 5,
                    };
                    assert_eq!(began.elapsed().as_secs_f64().round(), f64::from(expected_s));
                    assert_eq!(
                        node.wall_clock() > SystemTime::now() + SECOND,
                        name == "jump"
                    );
                    assert_eq!(
                        client.put(name, "").await.is_err(),
                        [Isolate, LoseResponses].contains(&fault)
                    );
                    Ok(())
                });
        }
        simulation
            .finally(async |node| {
                assert_eq!(STARTS.lock().unwrap()[6..], ["crash"]);
                assert!(node.client().get("lose").await?.is_some());
                Ok(())
            })
            .run();
    }

    #[test]
    #[should_panic = "is not deterministic"]
    fn a_program_that_depends_on_its_process_is_reported() {
        calm()
            .node("a", async |node| {
                node.note(process::id());
                Ok(())
            })
            .run();
    }

    #[test]
    #[should_panic = "Threads are not simulated"]
    fn a_thread_is_reported() {
        calm()
            .node("a", async |_| thread::spawn(|| Ok(())).join().unwrap())
            .run();
    }

    #[test]
    #[should_panic = "after the last fault, the program returns: always"]
    fn a_program_that_never_works_does_not_pass() {
        calm().node("a", async |_| Err("always".into())).run();
    }

    #[test]
    #[should_panic = "a program hangs: b has not finished"]
    fn only_a_daemon_may_run_forever() {
        calm()
            .daemon("a", async |_| pending().await)
            .node("b", async |_| pending().await)
            .run();
    }

    #[test]
    #[should_panic = "without a verdict"]
    fn a_program_that_exits_does_not_pass() {
        calm().node("a", async |_| process::exit(0)).run();
    }

    #[test]
    #[should_panic = "final check 1 hangs"]
    fn a_final_check_that_hangs_does_not_pass() {
        calm()
            .node("a", async |_| Ok(()))
            .finally(async |_| pending().await)
            .run();
    }

    #[test]
    #[should_panic = "report: "]
    fn a_panic_in_a_task_fails_the_run_and_gets_a_report() {
        calm()
            .node("a", async |_| {
                tokio::spawn(async { panic!("in a task") }).await?
            })
            .run();
    }

    #[test]
    #[should_panic = "only one simulation"]
    fn a_second_simulation_is_refused() {
        for _ in 0..2 {
            calm().node("a", async |_| Ok(())).run();
        }
    }
}
