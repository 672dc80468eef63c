//! Runs `ureq` over our TLS client, so that HTTPS checks certificates as broker connections do.

use crate::tls;
use std::io::{self, Read, Write};
use tokio_rustls::rustls::{ClientConnection, StreamOwned};
use ureq::Error;
use ureq::unversioned::transport::{
    Buffers, ConnectionDetails, Connector, LazyBuffers, NextTimeout, Transport, TransportAdapter,
};

#[derive(Debug)]
pub(super) struct TlsConnector(pub Option<tls::Client>);

impl<Inner: Transport> Connector<Inner> for TlsConnector {
    type Out = Box<dyn Transport>;

    fn connect(
        &self,
        to: &ConnectionDetails,
        inner: Option<Inner>,
    ) -> Result<Option<Self::Out>, Error> {
        let inner = inner.ok_or(Error::ConnectionFailed)?.boxed();
        if !to.needs_tls() {
            return Ok(Some(inner));
        }
        let socket = TransportAdapter::new(inner, to.current_time.clone());
        let mut session = tls::client_stream(socket, super::bare_host(to.uri), self.0.as_ref())
            .map_err(io::Error::other)?;
        session.sock.set_timeout(to.timeout);
        session.conn.complete_io(&mut session.sock)?;
        let buffers =
            LazyBuffers::new(to.config.input_buffer_size(), to.config.output_buffer_size());
        Ok(Some(Box::new(Encrypted { session, buffers })))
    }
}

struct Encrypted {
    session: StreamOwned<ClientConnection, TransportAdapter>,
    buffers: LazyBuffers,
}

impl std::fmt::Debug for Encrypted {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Encrypted")
    }
}

impl Transport for Encrypted {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.buffers
    }
    fn transmit_output(&mut self, bytes: usize, timeout: NextTimeout) -> Result<(), Error> {
        self.session.sock.set_timeout(timeout);
        self.session.write_all(&self.buffers.output()[..bytes])?;
        Ok(self.session.flush()?)
    }
    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, Error> {
        self.session.sock.set_timeout(timeout);
        let bytes = self.session.read(self.buffers.input_append_buf())?;
        self.buffers.input_appended(bytes);
        Ok(bytes > 0)
    }
    /// The server's close_notify may have been read together with its response.
    fn is_open(&mut self) -> bool {
        let state = self.session.conn.process_new_packets();
        state.is_ok_and(|s| !s.peer_has_closed() && s.plaintext_bytes_to_read() == 0)
            && self.session.sock.get_mut().is_open()
    }
    fn is_tls(&self) -> bool {
        true
    }
}
