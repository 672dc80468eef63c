//! Accepts the connections of attached processes on a Unix socket. See [`crate::attach`].

use super::connection_quotas::ConnectionPermit;
use super::transport::Transport;
use super::{Endpoint, Peer, Shared, Stage, reached, tcp};
use crate::attach::{MAGIC, check_same_user};
use bytes::Bytes;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use wellhead_base::process::CloseOnFork;

pub(super) async fn accept_unix(
    shared: Arc<Shared>,
    listener: CloseOnFork<UnixListener>,
    name: Arc<str>,
    greeting: Bytes,
) {
    let mut draining = pin!(reached(&shared, Stage::Draining));
    loop {
        let accepted = tokio::select! {
            biased;
            () = &mut draining => return,
            accepted = listener.io.accept() => accepted,
        };
        match accepted {
            Ok((stream, _)) => {
                let stream = CloseOnFork::new(stream);
                tokio::spawn(serve_unix(shared.clone(), stream, name.clone(), greeting.clone()));
            }
            Err(e) => tcp::back_off(&e).await,
        }
    }
}

async fn serve_unix(
    shared: Arc<Shared>,
    mut stream: CloseOnFork<UnixStream>,
    name: Arc<str>,
    greeting: Bytes,
) {
    let reject = |why: &str| shared.disconnect_log.warn(&format_args!("embedded:{name}"), why);
    let _permit = match ConnectionPermit::acquire(&shared, None) {
        Ok(permit) => permit,
        Err(reason) => return reject(reason),
    };
    let process = tokio::select! {
        biased;
        () = reached(&shared, Stage::Draining) => return,
        process = handshake(&mut stream.io, &greeting) => process,
        () = tokio::time::sleep(shared.options.partial_request_timeout) => return,
    };
    let process = match process {
        Ok(process) => process,
        Err(e) if e.kind() == io::ErrorKind::PermissionDenied => return reject(&e.to_string()),
        Err(e) => return tracing::debug!("a process did not attach: {e}"),
    };
    let id = shared.next_id.fetch_add(1, Ordering::Relaxed);
    let mut peer = Peer::new(id, Endpoint::Embedded(name.clone()), Endpoint::Embedded(name), 0);
    peer.attached_process = Some(process);
    tcp::serve_peer(&shared, peer, &mut Transport::Unix(stream)).await;
}

/// Returns the client's process id.
async fn handshake(stream: &mut UnixStream, greeting: &[u8]) -> io::Result<u64> {
    check_same_user(stream)?;
    if stream.read_u64().await? != MAGIC {
        return Err(io::Error::other("unknown protocol"));
    }
    let process = stream.read_u64().await?;
    stream.write_all(&[&(greeting.len() as u32).to_be_bytes(), greeting].concat()).await?;
    Ok(process)
}
