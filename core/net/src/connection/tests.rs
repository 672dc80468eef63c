//! Tests of the client connection against scripted servers.

use super::*;
use tokio::net::TcpListener;

fn request(id: i32, body: &[u8]) -> Vec<Bytes> {
    let mut head = vec![0u8; 4];
    head.extend_from_slice(&id.to_be_bytes());
    vec![head.into(), Bytes::copy_from_slice(body)]
}

async fn read_request(s: &mut TcpStream) -> Vec<u8> {
    let n = s.read_i32().await.unwrap();
    let mut b = vec![0; n as usize];
    s.read_exact(&mut b).await.unwrap();
    b
}

#[tokio::test]
async fn responses_match_their_calls_in_any_order_and_large_ones_arrive_whole() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let server = tokio::spawn(async move {
        let (mut s, _) = listener.accept().await.unwrap();
        let (a, b) = (read_request(&mut s).await, read_request(&mut s).await);
        assert_eq!((&a[8..], &b[8..]), (&b"first"[..], &b"second"[..]));
        for (req, size) in [(b, 3_000_000usize), (a, 5)] {
            s.write_i32(4 + size as i32).await.unwrap();
            s.write_all(&req[4..8]).await.unwrap();
            s.write_all(&vec![7u8; size]).await.unwrap();
        }
        s
    });
    // The listener has only 127.0.0.1; `localhost` may name ::1 first and still connects at once.
    let at = Address::Tcp { host: "localhost".into(), port };
    let c = Connection::connect(&at, &ConnectOptions::default()).await.unwrap();
    let (one, two) = (c.call(request(1, b"first")), c.call(request(2, b"second")));
    assert_eq!(two.await.unwrap().len(), 3_000_004);
    assert_eq!(one.await.unwrap().len(), 9);
    drop(server.await.unwrap());
    assert!(matches!(c.call(request(3, b"")).await, Err(NetError::Closed | NetError::Io { .. })));
    assert!(c.is_closed());
}

/// Regression: each had its own 64 KiB buffer, so a slow consumer retained hundreds of times the
/// memory that its limit counted.
#[tokio::test]
async fn retained_small_responses_share_memory() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = Address::parse(&listener.local_addr().unwrap().to_string()).unwrap();
    let server = tokio::spawn(async move {
        let (mut s, _) = listener.accept().await.unwrap();
        for _ in 0..1000 {
            let request = read_request(&mut s).await;
            // In one piece: the second of two small writes would wait for the first one's
            // acknowledgement.
            s.write_all(&[&200i32.to_be_bytes()[..], &request[4..8], &[7; 196]].concat())
                .await
                .unwrap();
        }
        s
    });
    let c = Connection::connect(&at, &ConnectOptions::default()).await.unwrap();
    let mut kept = Vec::new();
    for id in 0..1000 {
        kept.push(c.call(request(id, b"x")).await.unwrap());
    }
    let own = kept
        .windows(2)
        .filter(|two| two[1].as_ptr().addr().abs_diff(two[0].as_ptr().addr()) > 1000)
        .count();
    assert!(
        own < 1000 * 204 / (READ_AHEAD_BYTES - SPARE_CAPACITY_MIN) + 2,
        "{own} of 1000 answers begin a buffer"
    );
    drop(server.await.unwrap());
}

#[tokio::test]
async fn a_hostile_length_or_unsolicited_response_closes_the_connection() {
    for frame in [
        &0x7fff_ffffi32.to_be_bytes()[..],
        &[0xff; 4],
        &[0, 0, 0, 3, 1, 2, 3],
        &[0, 0, 0, 4, 0, 0, 0, 99],
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let bytes = frame.to_vec();
        let server = tokio::spawn(async move {
            let (mut s, _) = listener.accept().await.unwrap();
            read_request(&mut s).await;
            s.write_all(&bytes).await.unwrap();
            s
        });
        let at = Address::Tcp { host: "127.0.0.1".into(), port };
        let c = Connection::connect(
            &at,
            &ConnectOptions { response_bytes_max: 1 << 20, ..Default::default() },
        )
        .await
        .unwrap();
        let response = c.call(request(1, b"")).await;
        assert!(matches!(response, Err(NetError::BadFrame(_))), "{frame:?}: {response:?}");
        drop(server.await.unwrap());
    }
}

#[tokio::test]
async fn missing_listeners_are_reported() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    drop(listener);
    let e = Connection::connect(
        &Address::Tcp { host: "127.0.0.1".into(), port },
        &ConnectOptions::default(),
    )
    .await
    .unwrap_err();
    assert!(e.to_string().contains("refused"), "{e}");
    let e = Connection::connect(&Address::Embedded("nobody".into()), &ConnectOptions::default())
        .await
        .unwrap_err();
    assert!(matches!(e, NetError::NoSuchBroker(_)));
}

#[tokio::test]
async fn in_process_calls_are_answered_and_end_with_their_server() {
    let mut acceptor = in_process::listen("connection-test").unwrap();
    assert!(in_process::listen("connection-test").is_err());
    let c = Connection::connect(
        &Address::Embedded("connection-test".into()),
        &ConnectOptions::default(),
    )
    .await
    .unwrap();
    let mut end = acceptor.accept().await.unwrap();
    let response = c.call(request(5, b"abc"));
    let got = end.requests.recv().await.unwrap();
    assert_eq!(&got[8..], b"abc");
    end.responses
        .send(Frame(vec![
            crate::Part::Bytes(got.slice(4..8)),
            crate::Part::Bytes(Bytes::from_static(b"xyz")),
        ]))
        .await
        .unwrap();
    assert_eq!(&response.await.unwrap()[4..], b"xyz");
    let left = c.call(request(6, b""));
    drop(end);
    assert!(matches!(left.await, Err(NetError::Closed)));
    drop(acceptor);
    assert!(matches!(in_process::connect("connection-test"), Err(NetError::NoSuchBroker(_))));
}

#[tokio::test(start_paused = true)]
async fn half_a_response_ends_the_connection_and_silence_before_one_does_not() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = Address::parse(&listener.local_addr().unwrap().to_string()).unwrap();
    let options = ConnectOptions { stall_timeout: Duration::from_secs(5), ..Default::default() };
    let c = Connection::connect(&at, &options).await.unwrap();
    let (mut s, _) = listener.accept().await.unwrap();
    let began = tokio::time::Instant::now();
    let response = c.call(request(1, b"x"));
    read_request(&mut s).await;
    tokio::time::sleep(Duration::from_secs(600)).await;
    // The data arrives slowly but steadily.
    for b in [0, 0, 0, 4, 0, 0, 0, 1u8] {
        s.write_all(&[b]).await.unwrap();
        tokio::time::sleep(Duration::from_secs(4)).await;
    }
    assert_eq!(response.await.unwrap(), [0, 0, 0, 1][..]);
    let response = c.call(request(2, b"x"));
    read_request(&mut s).await;
    s.write_all(&[0x7f, 0xff, 0xff]).await.unwrap();
    let e = response.await.unwrap_err();
    assert!(e.to_string().contains("3 of 4 bytes"), "{e}");
    assert!(c.is_closed() && began.elapsed() < Duration::from_secs(650));
}
