//! What `open` accepts, and the contract of [`Bucket`] for both stores.

mod folder;
mod mock;
mod s3;
mod slow_link;

use crate::{Bucket, open};
use bytes::Bytes;
use futures_util::future::join_all;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};

/// Opens the connection with these keys, which are separated by spaces.
fn try_open(keys: &str) -> Result<Arc<dyn Bucket>> {
    let pairs = keys.split(' ').filter_map(|pair| pair.split_once('='));
    let properties: Vec<_> =
        pairs.map(|(key, value)| (format!("wellhead.connection.c.{key}"), value.into())).collect();
    open(&properties, "c")
}

async fn sorted(bucket: &dyn Bucket, folder: &str) -> Vec<String> {
    let mut names = bucket.list(folder).await.unwrap();
    names.sort();
    names
}

/// The errors of all four operations, each of which must name its operation and object.
async fn errors(bucket: &dyn Bucket) -> [Error; 4] {
    let errors = [
        bucket.create("a/b", "1".into()).await.unwrap_err(),
        bucket.get("a/b", None).await.unwrap_err(),
        bucket.list("a/b").await.unwrap_err(),
        bucket.delete("a/b").await.unwrap_err(),
    ];
    for (error, verb) in errors.iter().zip(["write", "read", "list", "delete"]) {
        let message = error.message();
        assert!(message.starts_with(&format!("cannot {verb} ")), "{message}");
        assert!(message.contains("/a/b: ") && !message.contains("SECRET"), "{message}");
    }
    errors
}

async fn check_contract(bucket: &dyn Bucket) {
    assert_eq!(bucket.list("").await, Ok(vec![]));
    assert_eq!(bucket.get("a/b/c", None).await, Ok(None));
    assert_eq!(bucket.delete("a/b/c").await, Ok(()));
    assert_eq!(bucket.create("a/b/c", "0123456789".into()).await, Ok(true));
    assert_eq!(bucket.create("a/b/c", "other".into()).await, Ok(false));
    assert_eq!(bucket.create("a/empty", Bytes::new()).await, Ok(true));
    assert_eq!(bucket.create("ab", "1".into()).await, Ok(true));

    assert_eq!(bucket.get("a/b/c", None).await, Ok(Some("0123456789".into())));
    assert_eq!(bucket.get("a/empty", None).await, Ok(Some(Bytes::new())));
    for (range, expected) in [
        (2..5, "234"),
        (8..20, "89"),
        (7..u64::MAX, "789"),
        (3..3, ""),
        (10..11, ""),
        (u64::MAX - 1..u64::MAX, ""),
    ] {
        assert_eq!(bucket.get("a/b/c", Some(range.clone())).await, Ok(Some(expected.into())));
        assert_eq!(bucket.get("a/empty", Some(range.clone())).await, Ok(Some(Bytes::new())));
        assert_eq!(bucket.get("a/absent", Some(range)).await, Ok(None));
    }

    assert_eq!(sorted(bucket, "").await, ["a", "ab"]);
    assert_eq!(sorted(bucket, "a").await, ["b", "empty"]);
    assert_eq!(sorted(bucket, "a/b/").await, ["c"]);
    // A folder is no object, and an object is no folder.
    assert_eq!(bucket.get("a/b", None).await, Ok(None));
    assert_eq!(bucket.delete("a/b").await, Ok(()));
    assert_eq!(bucket.list("ab").await, Ok(vec![]));

    let writes = (0..8).map(|writer| bucket.create("race/x", vec![writer].into()));
    let won: Vec<bool> = join_all(writes).await.into_iter().map(Result::unwrap).collect();
    let winner = bucket.get("race/x", None).await.unwrap().unwrap()[0];
    assert_eq!(won, (0..8).map(|writer| writer == winner).collect::<Vec<_>>());

    for name in ["", "/a", "../a", "a/./b", "a//b", "a#1", "a\n"] {
        let error = bucket.create(name, Bytes::new()).await.unwrap_err();
        assert_eq!(error.code, Code::INVALID_ARG, "{name}");
    }
    for name in ["a/b/c", "a/empty", "ab", "race/x"] {
        assert_eq!(bucket.delete(name).await, Ok(()));
        assert_eq!(bucket.get(name, None).await, Ok(None));
    }
    assert_eq!(bucket.list("").await, Ok(vec![]));
}

#[test]
fn open_names_what_is_wrong_with_a_connection() {
    let bucket = "url=s3://bucket endpoint=https://s3.invalid";
    for (keys, expected) in [
        ("", "there is no connection c"),
        ("region=x", "wellhead.connection.c: the option url is required"),
        ("url=postgresql://a:SECRET@db.invalid", "needs a folder or a bucket"),
        ("url=file://lake", "absolute path"),
        ("url=file:///lake password=SECRET", "unknown option password"),
        (bucket, "access.key.id is required"),
        (&format!("{bucket} credentials=file"), "credentials.file is required"),
    ] {
        let error = try_open(keys).err().unwrap().to_string();
        assert!(error.contains(expected) && !error.contains("SECRET"), "{keys}: {error}");
    }
    // None of these files exists.
    let files = "credentials=file credentials.file=/absent ssl.ca.location=/absent";
    assert!(try_open(&format!("{bucket} {files} principals=*")).is_ok());
    assert!(open(&[("c.url".into(), "file:///absent".into())], "c").is_ok());
}

#[tokio::test]
async fn a_future_is_polled_off_the_worker() {
    let threads = crate::blocking::poll_off_workers(Box::pin(async {
        let first = std::thread::current().id();
        tokio::task::spawn_blocking(|| ()).await.unwrap();
        tokio::task::yield_now().await;
        [first, std::thread::current().id()]
    }));
    assert!(!threads.await.unwrap().contains(&std::thread::current().id()));
}
