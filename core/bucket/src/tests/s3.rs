//! A bucket on a mock server.

use super::mock::{Objects, Request, Response, Server, error, response, serve};
use super::*;
use parking_lot::Mutex;
use std::sync::Barrier;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

fn with_credentials(server: &Server, keys: &str) -> Arc<dyn Bucket> {
    try_open(&format!("url=s3://bucket/prefix endpoint={} {keys}", server.url)).unwrap()
}

pub fn connect(server: &Server) -> Arc<dyn Bucket> {
    with_credentials(server, "access.key.id=ann secret.access.key=SECRET session.token=SECRET")
}

fn in_memory() -> (Arc<dyn Bucket>, Arc<Objects>) {
    let objects = Arc::new(Objects::default());
    let served = objects.clone();
    (connect(&serve(move |request| served.handle(request))), objects)
}

fn always(answer: impl Fn() -> Response + Send + Sync + 'static) -> Arc<dyn Bucket> {
    connect(&serve(move |request| {
        request.body();
        answer()
    }))
}

#[tokio::test]
async fn s3_keeps_the_contract() {
    check_contract(&*in_memory().0).await;
}

#[tokio::test]
async fn objects_may_exceed_the_response_limit_of_the_http_client() {
    let (bucket, objects) = in_memory();
    let content = Bytes::from((0..=250).collect::<Vec<u8>>().repeat(72_000));
    objects.0.lock().insert("prefix/large".into(), content.to_vec());
    for (range, expected) in
        [(None, content.clone()), (Some(5..17 << 20), content.slice(5..17 << 20))]
    {
        assert!(bucket.get("large", range).await.unwrap().is_some_and(|read| read == expected));
    }
    assert_eq!(bucket.create("upload", content.slice(..2 << 20)).await, Ok(true));
    assert!(objects.0.lock()["prefix/upload"].eq(&content[..2 << 20]));
}

#[tokio::test]
async fn a_listing_has_every_page_but_not_the_marker_of_its_folder() {
    let (bucket, objects) = in_memory();
    let names: Vec<String> = (0..2500).map(|n| format!("{n:04}")).collect();
    objects.0.lock().extend(names.iter().map(|name| (format!("prefix/a/{name}"), Vec::new())));
    objects.0.lock().insert("prefix/a/".into(), Vec::new());
    assert_eq!(sorted(&*bucket, "a").await, names);
}

#[tokio::test]
async fn an_error_names_its_cause() {
    for (status, s3_code, code, advice) in [
        (404, "NoSuchBucket", Code::FS, "create the bucket"),
        (403, "SignatureDoesNotMatch", Code::AUTHENTICATION, "credentials"),
        (400, "ExpiredToken", Code::AUTHENTICATION, "credentials"),
        (403, "RequestTimeTooSkewed", Code::AUTHENTICATION, "clock"),
        (403, "InvalidObjectState", Code::FS, "lifecycle rule"),
        (301, "PermanentRedirect", Code::FS, "endpoint and region"),
    ] {
        for error in errors(&*always(move || error(status, s3_code))).await {
            assert_eq!(error.code, code, "{error}");
            assert!(
                error.message().contains(s3_code) && error.message().contains(advice),
                "{error}"
            );
        }
    }
    let [write, read, ..] = errors(&*always(|| error(501, "NotImplemented"))).await;
    assert_eq!((write.code, read.code), (Code::UNSUPPORTED_FEATURE, Code::FS));
    assert!(write.message().contains("must support conditional writes"), "{write}");
}

#[tokio::test]
async fn another_kind_of_server_is_not_taken_for_an_empty_bucket() {
    let error = always(|| response(404, "<html></html>")).get("a", None).await.unwrap_err();
    assert!(error.message().contains("404 Not Found"), "{error}");
    for page in
        ["<html></html>", "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>"]
    {
        let error = always(move || response(200, page)).list("").await.unwrap_err();
        assert!(error.message().contains("not a ListObjectsV2 result"), "{error}");
    }
}

#[tokio::test]
async fn a_large_upload_learns_why_it_was_rejected() {
    let bucket = connect(&serve(|_| error(403, "InvalidAccessKeyId")));
    let error = bucket.create("a", vec![0; 8 << 20].into()).await.unwrap_err();
    assert!(error.message().contains("InvalidAccessKeyId"), "{error}");
}

#[tokio::test]
async fn a_transient_error_is_retried_and_not_taken_for_an_existing_object() {
    for (status, code) in
        [(409, "ConditionalRequestConflict"), (503, "SlowDown"), (400, "RequestTimeout")]
    {
        let requests = AtomicUsize::new(0);
        let bucket = always(move || match requests.fetch_add(1, Ordering::SeqCst) {
            0 => error(status, code),
            _ => response(200, ""),
        });
        assert_eq!(bucket.create("a", "1".into()).await, Ok(true), "{code}");
    }
}

#[tokio::test]
async fn concurrent_calls_reuse_their_connections() {
    const CALLS: usize = 48;
    let all_arrived = Barrier::new(CALLS);
    let server = serve(move |_| {
        all_arrived.wait();
        error(404, "NoSuchKey")
    });
    let bucket = connect(&server);
    for _ in 0..2 {
        let results = join_all((0..CALLS).map(|_| bucket.get("a", None))).await;
        assert_eq!(results, vec![Ok(None); CALLS]);
    }
    assert_eq!(server.connections.load(Ordering::SeqCst), CALLS);
}

#[tokio::test]
async fn a_name_can_be_written_twice_although_the_store_allows_one_write_per_second() {
    let (objects, last_write) = (Objects::default(), Mutex::new(None));
    let bucket = connect(&serve(move |request| {
        let previous = last_write.lock().replace(Instant::now());
        if previous.is_some_and(|at| at.elapsed() < Duration::from_secs(1)) {
            request.body();
            return error(429, "TooManyRequests");
        }
        objects.handle(request)
    }));

    assert_eq!(bucket.create("probe", "1".into()).await, Ok(true));
    assert_eq!(bucket.create("probe", "1".into()).await, Ok(false));
}

#[tokio::test]
async fn a_credentials_file_is_read_again() {
    let seen = Arc::new(Mutex::new(String::new()));
    let last = seen.clone();
    let server = serve(move |request: &mut Request<'_>| {
        let key_id = request.header("authorization").split(['=', '/']).nth(1).unwrap();
        *last.lock() = format!("{key_id} {}", request.header("x-amz-security-token"));
        error(404, "NoSuchKey")
    });
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("credentials");
    let keys = format!("credentials=file credentials.file={}", file.display());
    let bucket = with_credentials(&server, &keys);
    let error = bucket.get("a", None).await.unwrap_err();
    assert!(error.message().contains(&*file.to_string_lossy()), "{error}");

    let secret = "aws_secret_access_key = SECRET";
    for (profile, expected) in [
        (
            format!("aws_access_key_id=ann\r\n{secret}\naws_session_token = one== # a"),
            Ok("ann one=="),
        ),
        (format!("AWS_ACCESS_KEY_ID=bob\n{secret}\n# aws_session_token=old"), Ok("bob ")),
        (secret.to_owned(), Err("the profile [default] lacks aws_access_key_id")),
        (format!("aws_access_key_id=SECRETé\n{secret}"), Err("must be ASCII")),
        ("#".repeat(1 << 20), Err("exceeds 1048576 bytes")),
    ] {
        let other = "aws_access_key_id=other";
        std::fs::write(&file, format!("[a]\n{other}\n[default]\n{profile}\n[b]\n{other}")).unwrap();
        let result = bucket.get("a", None).await;
        match expected {
            Ok(expected) => assert_eq!((result, seen.lock().as_str()), (Ok(None), expected)),
            Err(expected) => {
                let error = result.unwrap_err();
                assert_eq!(error.code, Code::AUTHENTICATION);
                assert!(error.message().contains(expected), "{error}");
                assert!(!error.message().contains("SECRET"), "{error}");
            }
        }
    }
}
