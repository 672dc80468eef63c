//! Types and ids of events: their headers, enums, and repeated appends.

use crate::event_store::{Fixture, append, code, words};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use wellhead::event_store::{EncodedEvent, Expected, NewEvent, Version};
use wellhead::{AsyncEventStore, Code, EventStore, Result};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Account {
    Deposited {
        cents: i128,
    },
    #[serde(rename = "account.\"withdrawn\"", alias = "Taken")]
    Withdrawn {
        cents: i128,
    },
    Limits(BTreeMap<u8, f64>),
    Moved(String, u32),
    Snapshot(Version),
    Closed,
}

/// Each word is an event's value, and `value#id` gives it an id.
fn append_ids(store: &EventStore, words: &str, expected: impl Into<Expected>) -> Result<Version> {
    let event = |word| match str::split_once(word, '#') {
        Some((value, id)) => NewEvent::new(value).id(id),
        None => NewEvent::new(word),
    };
    store.append("k", &words.split(' ').map(event).collect::<Vec<_>>(), expected)
}

#[test]
fn only_an_event_with_a_type_becomes_a_cloud_event() {
    let f = Fixture::new();
    let (store, event) = (f.store("accounts"), NewEvent::new("{}"));
    let own = [("ce_source", Some(&b"/bank"[..]))];
    let typed = event.event_type("Opened").timestamp_ms(1_709_251_199_007);
    let events = [event, event.id("1"), typed.id("2").headers(&own), typed, typed];
    store.append("k", &events, Expected::New).unwrap();

    let stored = store.read("k").unwrap().events;
    let headers = |at: usize| {
        let text = |value: &Option<Vec<u8>>| String::from_utf8(value.clone().unwrap()).unwrap();
        let pairs = stored[at].headers.iter().map(|(name, v)| format!("{name}={}", text(v)));
        pairs.collect::<Vec<_>>().join(" ")
    };
    assert_eq!([headers(0), headers(1)], ["", "ce_id=1"]);
    let defaults = "ce_specversion=1.0 ce_time=2024-02-29T23:59:59.007Z";
    assert_eq!(headers(2), format!("ce_source=/bank ce_type=Opened ce_id=2 {defaults}"));
    let id = stored[3].id().unwrap();
    let expected = format!("ce_type=Opened ce_id={id} ce_source=/topics/accounts {defaults}");
    assert_eq!(headers(3), expected);
    assert!(id.len() == 36 && &id[13..15] == "-4" && stored[4].id() != Some(id), "{id}");

    let twice = [("ce_type", Some(&b"Other"[..]))];
    for bad in [event.id(""), event.event_type(""), event.id("a\n"), typed.headers(&twice)] {
        assert_eq!(code(store.append("k", &[bad], Expected::Any)), Code::INVALID_ARG);
    }
}

#[tokio::test]
async fn enums_come_back_as_they_were() {
    let f = Fixture::new();
    let store = AsyncEventStore::from(f.store("accounts"));
    let version = store.read("k").await.unwrap().version;
    let events = [
        Account::Deposited { cents: i128::MAX },
        Account::Withdrawn { cents: 5 },
        Account::Limits([(7, 0.1)].into()),
        Account::Moved("bob".into(), 1),
        Account::Snapshot(version),
        Account::Closed,
    ];
    store.append_typed("k", &events, Expected::New).await.unwrap();
    let history = store.pages("k", None, 10).next().await.unwrap().unwrap();
    assert_eq!(history.decode::<Account>().unwrap(), events);
    let withdrawn = &history.events[1];
    assert_eq!(withdrawn.event_type(), Some("account.\"withdrawn\""));
    assert_eq!(withdrawn.value.as_deref(), Some(&br#"{"cents":5}"#[..]));
    assert!(withdrawn.headers.contains(&("content-type".into(), Some("application/json".into()))));
}

#[test]
fn a_record_that_is_no_variant_fails_alone() {
    let f = Fixture::new();
    let (store, cents) = (f.store("accounts"), NewEvent::new(r#"{"cents":5}"#));
    let events = [
        cents,
        cents.event_type("Frozen"),
        NewEvent::new("text").event_type("Deposited"),
        NewEvent::default().event_type("Closed"),
        cents.event_type("Taken"),
    ];
    store.append("k", &events, Expected::New).unwrap();
    let history = store.read("k").unwrap();
    assert_eq!(code(history.decode::<Account>()), Code::VALUE_DESERIALIZATION);
    let causes = ["no type", "unknown variant `Frozen`", "expected", "no value"];
    for (event, cause) in history.events.iter().zip(causes) {
        let error = event.decode::<Account>().unwrap_err();
        let place = format!("offset {}", event.offset);
        assert!(error.message().contains(cause) && error.message().contains(&place), "{error}");
    }
    assert_eq!(history.events[4].decode(), Ok(Account::Withdrawn { cents: 5 }));
}

#[test]
fn lossy_encodings_are_refused() {
    #[derive(PartialEq, Serialize, Deserialize)]
    enum Lossy {
        Skipped {
            #[serde(skip)]
            note: u8,
        },
        Ratio(Option<f64>),
    }
    #[derive(PartialEq, Serialize, Deserialize)]
    struct NoEnum {
        cents: u8,
    }
    #[derive(PartialEq, Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Tagged {
        Opened { cents: u8 },
    }
    EncodedEvent::new(&Lossy::Skipped { note: 0 }).unwrap();
    for (result, cause) in [
        (EncodedEvent::new(&Lossy::Skipped { note: 1 }), "other contents"),
        (EncodedEvent::new(&Lossy::Ratio(Some(f64::INFINITY))), "other contents"),
        (EncodedEvent::new(&NoEnum { cents: 1 }), "must be an enum"),
        (EncodedEvent::new(&Tagged::Opened { cents: 1 }), "must be an enum"),
        (EncodedEvent::new(&5), "must be an enum"),
    ] {
        let error = result.unwrap_err();
        assert!(error.code == Code::VALUE_SERIALIZATION && error.message().contains(cause));
    }
}

#[test]
fn a_repeated_append_returns_its_first_version() {
    let f = Fixture::new();
    let store = f.store("accounts");
    let first = append_ids(&store, "a#1 b", Expected::New).unwrap();
    assert_eq!(append_ids(&store, "a#1 b", Expected::New).unwrap(), first);
    let second = append_ids(&store, "c#2 d#3", &first).unwrap();
    append(&store, "k", "e", &second).unwrap();

    let other = f.store("accounts");
    assert_eq!(append_ids(&other, "a#1 b", Expected::New).unwrap(), first);
    let repeated = append_ids(&other, "c#2 d#3", &first).unwrap();
    assert_eq!(repeated, second);
    assert_eq!(code(append(&store, "k", "x", repeated)), Code::VERSION_CONFLICT);

    // Other contents, an overlap, an extension and another order.
    for different in ["c#2 x#3", "c#2 d#4", "c#2 d#3 e#5", "d#3 c#2"] {
        assert_eq!(code(append_ids(&store, different, &first)), Code::DUPLICATE_RESOURCE);
    }
    let retyped = NewEvent::new("c").id("2").event_type("Other");
    assert_eq!(code(store.append("k", &[retyped], &first)), Code::DUPLICATE_RESOURCE);
    for unrelated in ["c#8 d#9", "c d"] {
        assert_eq!(code(append_ids(&store, unrelated, &first)), Code::VERSION_CONFLICT);
    }
    assert_eq!(code(append_ids(&store, "x#7 y#7", Expected::Any)), Code::INVALID_ARG);
    let prefix = append_ids(&store, "c#2", &first).unwrap();
    assert_eq!(code(append(&store, "k", "x", prefix)), Code::VERSION_CONFLICT);
    assert_eq!(words(&store.read("k").unwrap()), "a b c d e");

    append_ids(&store, "a#1", Expected::Any).unwrap();
    assert_eq!(words(&store.read("k").unwrap()), "a b c d e a");
}

#[test]
fn concurrent_repeats_are_stored_once() {
    let f = Fixture::new();
    let store = f.store("accounts");
    let versions = std::thread::scope(|scope| {
        let repeat = || append_ids(&store, "a#1 b#2", Expected::New).unwrap();
        [0; 8].map(|_| scope.spawn(repeat)).map(|thread| thread.join().unwrap())
    });
    let history = store.read("k").unwrap();
    assert_eq!(words(&history), "a b");
    assert!(versions.iter().all(|version| *version == history.version));
}
