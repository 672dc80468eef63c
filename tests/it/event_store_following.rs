//! Followers of a store and of a key, with and without a key index.

use crate::embedded::WAIT;
use crate::event_store::{Fixture, KINDS, append, code};
use std::time::Duration;
use wellhead::event_store::{Change, Expected, FollowPosition, Follower, NewEvent};
use wellhead::{AsyncEventStore, Code, ProducerRecord, TopicPartition};

fn start() -> FollowPosition {
    FollowPosition::default()
}

fn saved(follower: &Follower) -> FollowPosition {
    follower.position().to_string().parse().unwrap()
}

fn describe(change: Change) -> String {
    let text = |bytes: Option<Vec<u8>>| String::from_utf8(bytes.unwrap_or("null".into())).unwrap();
    match change {
        Change::Appended { key, event } => format!("{}={}", text(key), text(event.value)),
        Change::Erased { key } => format!("{} erased", text(Some(key))),
        other => panic!("{other:?}"),
    }
}

#[track_caller]
fn take(follower: &mut Follower, count: usize) -> Vec<String> {
    (0..count).map(|_| describe(follower.poll(WAIT).unwrap().expect("a change"))).collect()
}

#[test]
fn a_store_is_followed_from_every_saved_position() {
    let f = Fixture::new();
    for topic in KINDS {
        let store = f.store(topic);
        let mut follower = store.follow(start()).unwrap();
        assert_eq!(follower.poll(Duration::ZERO), Ok(None));
        let keys = ["ann", "bob", "cy", "dee"];
        let versions = keys.map(|key| append(&store, key, "a b", Expected::Any).unwrap());
        assert!(versions.iter().any(|version| version.partition() != versions[0].partition()));

        let mut seen = Vec::new();
        for _ in 0..8 {
            seen.extend(take(&mut follower, 1));
            follower = store.follow(saved(&follower)).unwrap();
        }
        seen.sort_by_key(|change| change.split_once('=').unwrap().0.to_owned());
        assert_eq!(seen.join(" "), "ann=a ann=b bob=a bob=b cy=a cy=b dee=a dee=b", "{topic}");
        append(&store, "ann", "c", Expected::Any).unwrap();
        assert_eq!(take(&mut follower, 1), ["ann=c"], "{topic}");
    }
}

#[test]
fn a_key_is_followed_from_the_start_a_position_or_a_version() {
    let f = Fixture::new();
    for topic in KINDS {
        let store = f.store(topic);
        let noise =
            || ["w", "x", "y", "z"].map(|key| append(&store, key, "-", Expected::Any).unwrap());
        let version = append(&store, "k", "a", Expected::Any).unwrap();
        noise();
        append(&store, "k", "b c", Expected::Any).unwrap();
        let mut first = store.follow_key("k", start()).unwrap();
        assert_eq!(take(&mut first, 2), ["k=a", "k=b"], "{topic}");
        let mut resumed = store.follow_key("k", saved(&first)).unwrap();
        let mut after = store.follow_key("k", version.to_string().parse().unwrap()).unwrap();
        assert_eq!(take(&mut after, 1), ["k=b"], "{topic}");
        noise();
        for follower in [&mut first, &mut resumed, &mut after] {
            assert_eq!(take(follower, 1), ["k=c"], "{topic}");
        }
        append(&store, "k", "d", Expected::Any).unwrap();
        for follower in [&mut first, &mut resumed, &mut after] {
            assert_eq!(take(follower, 1), ["k=d"], "{topic}");
        }

        assert_eq!(code(store.follow(saved(&first))), Code::FOREIGN_VERSION);
        assert_eq!(code(store.follow_key("other", (&version).into())), Code::FOREIGN_VERSION);
        let mut foreign = f.store("elsewhere").follow_key("k", saved(&first)).unwrap();
        assert_eq!(code(foreign.poll(WAIT)), Code::FOREIGN_VERSION);
    }
}

#[test]
fn only_committed_records_are_delivered() {
    let f = Fixture::new();
    let (store, producer) = (f.store("accounts"), f.producer("t"));
    let mut followers = [store.follow(start()), store.follow_key("k", start())].map(Result::unwrap);
    producer.init_transactions(WAIT).unwrap();
    for value in ["aborted", "committed"] {
        producer.begin_transaction().unwrap();
        producer.send(&ProducerRecord::text("accounts", "k", value)).unwrap();
        assert_eq!(producer.flush(WAIT), 0);
        for follower in &mut followers {
            assert_eq!(follower.poll(Duration::from_millis(20)), Ok(None));
        }
        if value == "aborted" {
            producer.abort_transaction(WAIT).unwrap();
        }
    }
    producer.commit_transaction(WAIT).unwrap();
    for follower in &mut followers {
        assert_eq!(take(follower, 1), ["k=committed"]);
    }
}

#[tokio::test]
async fn an_erasure_is_a_notice_and_a_tombstone_is_an_event() {
    let f = Fixture::new();
    let store = AsyncEventStore::from(f.store("accounts"));
    let followers = [store.follow(start()), store.follow_key("k", start())];
    let mut followers = followers.map(Result::unwrap);
    store.append("k", &[NewEvent::default()], Expected::New).await.unwrap();
    for follower in &mut followers {
        assert_eq!(describe(follower.next().await.unwrap()), "k=null");
    }
    assert!(store.erase("k").await.unwrap().existed);
    for follower in &mut followers {
        assert_eq!(describe(follower.next().await.unwrap()), "k erased");
    }
}

#[test]
fn a_position_is_stale_once_later_records_are_deleted() {
    let f = Fixture::new();
    let store = f.store("accounts");
    let version = append(&store, "k", "a b c", Expected::New).unwrap();
    let mut follower = store.follow(start()).unwrap();
    let [after_a, after_b] = [0; 2].map(|_| (take(&mut follower, 1), saved(&follower)).1);
    let partition = TopicPartition::new("accounts", version.partition().unwrap());
    f.admin.delete_records(&[partition.at(2)], WAIT).unwrap();

    for position in [start(), after_b] {
        assert_eq!(take(&mut store.follow(position.clone()).unwrap(), 1), ["k=c"]);
        assert_eq!(take(&mut store.follow_key("k", position).unwrap(), 1), ["k=c"]);
    }
    for follower in [store.follow(after_a.clone()), store.follow_key("k", after_a)] {
        let mut follower = follower.unwrap();
        assert_eq!([0; 2].map(|_| code(follower.poll(WAIT))), [Code::STALE_VERSION; 2]);
    }
}

#[test]
fn a_follower_survives_a_restart_and_detects_a_restore() {
    let f = Fixture::new();
    let store = f.store("accounts");
    let mut follower = store.follow(start()).unwrap();
    append(&store, "k", "a", Expected::New).unwrap();
    assert_eq!(take(&mut follower, 1), ["k=a"]);
    let f = f.restart("cp -a data backup");
    append(&store, "k", "lost", Expected::Any).unwrap();
    assert_eq!(take(&mut follower, 1), ["k=lost"]);

    let lost = saved(&follower);
    drop(follower);
    let f = f.restart("rm -r data; mv backup data");
    append(&f.store("accounts"), "k", "b c", Expected::Any).unwrap();
    for follower in [store.follow(lost.clone()), store.follow_key("k", lost)] {
        assert_eq!(code(follower.unwrap().poll(WAIT)), Code::STALE_VERSION);
    }

    let mut follower = store.follow(start()).unwrap();
    store.close();
    assert_eq!(code(follower.poll(WAIT)), Code::STATE);
}

#[test]
fn stored_positions_parse_and_damaged_ones_do_not() {
    let version = "v1.AAECAwQFBgcICQoLDA0ODwAAAAIAAAAHAAAAAAAAADIAAAADAAAACQAAAAAAAAApAAAABQiK8Ws";
    let text = "p1.AQABAgMEBQYHCAkKCwwNDg8AAAACAAAABwAAAAAAAAAyAAAAAwAAAAkLYfcs";
    assert_eq!(version.parse::<FollowPosition>().unwrap().to_string(), text);
    assert_eq!(text.parse::<FollowPosition>(), version.parse());
    for end in 0..text.len() {
        assert_eq!(code(text[..end].parse::<FollowPosition>()), Code::INVALID_ARG);
    }
}
