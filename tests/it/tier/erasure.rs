//! An erasure on a tiered topic, whose events are in the bucket.

use super::fixture::{COLD, Node, WARM, files, tp, wait_until};
use crate::event_store::{append, code, words};
use std::path::Path;
use wellhead::event_store::{Expected, ReadOptions, StoreOptions, Version};
use wellhead::{Code, EventStore};

const STORE: &[(&str, &str)] =
    &[("wellhead.key.index", "true"), ("wellhead.key.partitioner", "consistent")];
const SMALL_CHUNKS: &[(&str, &str)] = &[("wellhead.tier.chunk.bytes", "1024")];

fn open(node: &Node) -> EventStore {
    EventStore::from_admin(node.admin.clone(), "t", StoreOptions::default()).unwrap()
}

/// Alternates between two keys, and returns their versions. Ann's batch is the last.
fn fill(node: &Node, store: &EventStore) -> (Version, Version) {
    for _ in 0..20 {
        append(store, "bob", "kept", Expected::Any).unwrap();
        append(store, "ann", "secret secret", Expected::Any).unwrap();
    }
    node.wait_until_uploaded("t");
    (store.read("ann").unwrap().version, store.read("bob").unwrap().version)
}

fn has_secret(folder: &Path) -> bool {
    let contents = files(folder).into_iter().filter_map(|path| std::fs::read(path).ok());
    contents.into_iter().any(|bytes| bytes.windows(6).any(|text| text == b"secret"))
}

fn fetched_values(node: &Node) -> Vec<Vec<u8>> {
    let (mut values, mut unread) = (Vec::new(), 0..61);
    while !unread.is_empty() {
        let page = node.admin.read_page(tp("t"), unread.clone(), crate::embedded::WAIT).unwrap();
        values.extend(page.records.iter().flat_map(|set| set.values().flatten().map(Vec::from)));
        unread.start = page.next_offset;
    }
    values
}

#[test]
fn the_events_leave_the_disk_and_the_bucket_and_other_keys_keep_their_versions() {
    // The archive of a compacted topic has no key tables.
    let compacted = [("cleanup.policy", "compact"), ("min.compaction.lag.ms", "86400000")];
    for locality in [COLD, WARM, &[WARM, &compacted].concat()] {
        let node = Node::start(SMALL_CHUNKS);
        node.create("t", &[locality, STORE].concat());
        let store = open(&node);
        let (ann, bob) = fill(&node, &store);
        if locality == COLD {
            node.wait_until_cold("t");
        }
        assert!(has_secret(&node.bucket()));

        assert!(store.erase("ann").unwrap().existed);
        for is_removed in [false, true] {
            wait_until("the removal", || !is_removed || !has_secret(node.dir.path()));
            assert_eq!(fetched_values(&node), vec![b"kept"; 20]);
            assert_eq!(words(&store.read("ann").unwrap()), "");
            assert_eq!(words(&store.read_with("ann", ReadOptions::default().last(3)).unwrap()), "");
            assert_eq!(code(append(&store, "ann", "late", &ann)), Code::VERSION_CONFLICT);
            assert_eq!(store.read("bob").unwrap().version, bob);
        }

        if locality == COLD {
            node.wait_until_cold("t");
        }
        let after = ReadOptions::default().after(ann.clone());
        assert_eq!(code(store.read_with("ann", after)), Code::STALE_VERSION);
        assert_eq!(code(append(&store, "ann", "late", &ann)), Code::VERSION_CONFLICT);
        append(&store, "bob", "more", &bob).unwrap();
        append(&store, "ann", "again", Expected::New).unwrap();
        assert_eq!(words(&store.read("ann").unwrap()), "again");
    }
}

#[test]
fn a_restart_withholds_the_archived_events_until_the_bucket_takes_the_marker() {
    let node = Node::start(SMALL_CHUNKS);
    node.create("t", &[COLD, STORE].concat());
    let store = open(&node);
    fill(&node, &store);
    node.wait_until_cold("t");
    node.set_bucket_away(true);
    append(&store, "ann", "secret", Expected::Any).unwrap();
    store.erase("ann").unwrap();
    wait_until("the disk", || !has_secret(&node.dir.path().join("data")));

    node.set_bucket_away(false);
    node.alter("t", &[("remote.log.copy.disable", "true"), ("local.retention.ms", "-2")]).unwrap();
    let node = Node::open(node.stop(), SMALL_CHUNKS);
    let store = open(&node);
    assert_eq!(words(&store.read("ann").unwrap()), "");
    assert_eq!(fetched_values(&node), vec![b"kept"; 20]);
    assert_eq!(code(store.erase("bob")), Code::POLICY_VIOLATION);

    node.alter("t", &[("remote.log.copy.disable", "false")]).unwrap();
    wait_until("the bucket", || !has_secret(node.dir.path()));
}
