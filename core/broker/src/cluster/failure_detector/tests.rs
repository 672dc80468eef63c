//! Three voters and a fourth broker in simulated time.

use super::state::{Detector, PING_INTERVAL_MS, TIMEOUT_MS};
use std::collections::BTreeSet;
use wellhead_base::env::Rng;

const VOTERS: [i32; 3] = [0, 1, 2];
const STEP_MS: usize = 10;
const DETECTION_MS: i64 = TIMEOUT_MS + 2 * PING_INTERVAL_MS;

struct World {
    now_ms: i64,
    /// Each with the time of its next round.
    nodes: [(Detector, i64); 4],
    rng: Rng,
}

impl World {
    /// Returns the nodes that were declared failed.
    fn run(&mut self, ms: i64, frozen: &[i32], is_cut: impl Fn(i32, i32) -> bool) -> Vec<i32> {
        let mut failed = BTreeSet::new();
        for now_ms in (self.now_ms..self.now_ms + ms).step_by(STEP_MS) {
            for me in (0..4).filter(|id| !frozen.contains(id)) {
                let (node, due_ms) = &mut self.nodes[me as usize];
                if now_ms < *due_ms {
                    continue;
                }
                *due_ms = now_ms + PING_INTERVAL_MS + self.rng.below(40) as i64;
                node.tick(now_ms, me, &VOTERS, |_| false);
                for to in VOTERS {
                    if to != me && !frozen.contains(&to) && !is_cut(me, to) {
                        let suspects = self.node(to).on_ping(now_ms, (me, 7));
                        self.node(me).on_response(now_ms, to, now_ms, suspects);
                    }
                }
                for (id, _) in self.node(me).failed(now_ms) {
                    if failed.insert(id) {
                        assert!(self.node(id).may_have_failed(now_ms, now_ms), "it kept its lease");
                    }
                }
            }
        }
        self.now_ms += ms;
        failed.into_iter().collect()
    }

    fn freeze(&mut self, ms: i64, nodes: &[i32]) -> Vec<i32> {
        self.run(ms, nodes, |_, _| false)
    }

    #[track_caller]
    fn recover(&mut self, ms: i64) {
        assert_eq!(self.freeze(ms, &[]), [0; 0]);
    }

    fn node(&mut self, id: i32) -> &mut Detector {
        &mut self.nodes[id as usize].0
    }
}

/// Runs a test on healthy clusters, with each node as the victim.
fn each_seed(test: impl Fn(&mut World, i32)) {
    for seed in 0..24 {
        let mut world = World { now_ms: 0, nodes: Default::default(), rng: Rng::seeded(seed) };
        world.recover(5_000);
        test(&mut world, seed as i32 % 4);
    }
}

#[test]
fn a_frozen_or_isolated_node_fails_alone() {
    each_seed(|world, id| assert_eq!(world.freeze(DETECTION_MS, &[id]), [id]));
    each_seed(|world, id| {
        assert_eq!(world.run(DETECTION_MS, &[], |a, b| a == id || b == id), [id]);
    });
}

#[test]
fn one_broken_link_or_a_pause_of_all_nodes_is_no_failure() {
    each_seed(|world, id| {
        let link = [id, (id + 1) % 3];
        assert_eq!(world.run(9_000, &[], |a, b| link.contains(&a) && link.contains(&b)), [0; 0]);
        assert!(!world.node(id).may_have_failed(0, 0));
    });
    each_seed(|world, _| {
        world.now_ms += 9_000;
        world.recover(2_000);
    });
}

#[test]
fn a_node_with_late_pings_gets_a_longer_timeout_until_it_is_stable() {
    each_seed(|world, id| {
        for stall_ms in [700, 1_100, 1_800, 1_800] {
            assert_eq!(world.freeze(stall_ms, &[id]), [0; 0]);
            world.recover(5_000);
        }
        world.recover(60_000);
        assert_eq!(world.freeze(DETECTION_MS, &[id]), [id]);
    });
}

#[test]
fn one_silence_fences_a_node_once() {
    each_seed(|world, id| {
        assert_eq!(world.freeze(DETECTION_MS, &[id]), [id]);
        for me in VOTERS {
            world.node(me).tick(0, me, &VOTERS, |fenced| fenced == id);
        }
        assert_eq!(world.freeze(DETECTION_MS, &[id]), [0; 0]);
    });
}
