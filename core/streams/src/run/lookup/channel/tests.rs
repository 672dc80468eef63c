//! Tests of a channel on a loopback port.

use super::*;
use std::net::TcpListener;
use wellhead_net::stream::StreamServer;
use wellhead_net::task::Task;

const WAIT: Duration = Duration::from_secs(60);

fn block_on<T>(future: impl Future<Output = T>) -> T {
    wellhead_net::runtime().unwrap().block_on(future)
}

/// Connects with the credentials that `edit` makes of the published ones.
async fn pair(edit: impl FnOnce(&mut Credentials)) -> (Result<Channel>, Result<Channel>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let (to, mut streams) = tokio::sync::mpsc::unbounded_channel();
    let server = StreamServer {
        name: "test",
        connections_max: 1,
        refusal: None,
        serve: Box::new(move |accepted| {
            assert!(to.send(accepted.stream).is_ok());
            Box::pin(async {})
        }),
    };
    let server = server.start(&wellhead_net::runtime().unwrap(), listener).unwrap();
    let identity = Identity::generate().unwrap();
    let mut credentials = identity.credentials.clone();
    edit(&mut credentials);
    let client =
        Task::spawn(async move { Channel::connect("127.0.0.1", port, &credentials).await });
    let accepted = Channel::accept(streams.recv().await.unwrap(), &identity).await;
    server.abort();
    (client.await.unwrap(), accepted)
}

#[test]
fn messages_up_to_the_limit_pass_in_both_directions() {
    if !tls::IS_AVAILABLE {
        return;
    }
    block_on(async {
        let (client, server) = pair(|_| {}).await;
        let (mut client, mut server) = (client.unwrap(), server.unwrap());
        client.send(b"query").await.unwrap();
        assert_eq!(server.receive(5, WAIT).await.unwrap(), b"query");

        let rows: Vec<u8> = (0..=2 * CHUNK_BYTES).map(|n| (n % 251) as u8).collect();
        let (sent, received) = tokio::join!(server.send(&rows), client.receive(1 << 20, WAIT));
        assert!(sent.is_ok() && received.unwrap() == rows);

        client.send(b"query").await.unwrap();
        assert_eq!(server.receive(4, WAIT).await.unwrap_err().kind(), ErrorKind::InvalidData);
    });
}

#[test]
fn wrong_credentials_are_rejected() {
    if !tls::IS_AVAILABLE {
        let error = Identity::generate().err().unwrap();
        return assert!(error.to_string().contains("enable the feature `tls`"), "{error}");
    }
    let (_, server) = block_on(pair(|known| known.tls.token[31] ^= 1));
    assert_eq!(server.err().unwrap().kind(), ErrorKind::PermissionDenied);
    let (client, _) = block_on(pair(|known| known.tls.fingerprint[31] ^= 1));
    let error = client.err().unwrap().downcast::<wellhead_net::NetError>().unwrap();
    assert_eq!(error.code(), wellhead_base::Code::SSL, "{error}");
}
