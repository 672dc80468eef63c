//! The connections of one broker: it gives each a thread, and finds them for cancel requests.

use crate::client;
use crate::error::{SqlError, SqlResult};
use crate::limits::Limits;
use crate::startup::{self, Login, Request};
use crate::wire::Socket;
use std::collections::hash_map::{Entry, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::timeout;
use wellhead_base::lock::Mutex;
use wellhead_base::{Result, SqlState};
use wellhead_broker::extension::postgres::Service;
use wellhead_broker::extension::{Gate, Host};
use wellhead_expr::limits::LimitScope;
use wellhead_net::stream::Accepted;

const LOGIN_TIMEOUT: Duration = Duration::from_secs(60);
/// Virtual memory, of which a plain query touches little. A syntax tree can be 2,000 levels deep.
const STACK_BYTES: usize = 64 << 20;

pub struct Server {
    pub host: Host,
    pub limits: Limits,
    pub idle_timeout: Duration,
    pub allows_incomplete: bool,
    /// Each connection's secret and cancel flag, by its id.
    connections: Mutex<HashMap<i32, (i32, Arc<AtomicBool>)>>,
}

pub fn start(host: Host) -> Result<Service> {
    let number = |name| host.property(name).parse::<u64>().unwrap_or_default();
    let memory_bytes = number("wellhead.postgres.memory.bytes") as usize;
    let server = Arc::new(Server {
        limits: Limits::new(memory_bytes, &wellhead_net::runtime()?)?,
        idle_timeout: Duration::from_millis(number("wellhead.postgres.max.idle.ms")),
        allows_incomplete: host.property("wellhead.postgres.allow.incomplete") == "true",
        connections: Mutex::default(),
        host,
    });
    Ok(Arc::new(move |accepted, gate| Box::pin(serve(server.clone(), accepted, gate))))
}

async fn serve(server: Arc<Server>, accepted: Accepted, gate: Gate) {
    let login = match timeout(LOGIN_TIMEOUT, startup::accept(accepted.stream, gate)).await {
        Ok(Some(Request::Session(login))) => login,
        Ok(Some(Request::Cancel { id, secret })) => return server.cancel(id, secret),
        Ok(None) | Err(_) => return,
    };

    // Unlike an HTTP client, a driver does not expect that an idle connection makes room.
    let _busy = accepted.activity.busy();
    let ((is_open, open), runtime) = (watch::channel(()), Handle::current());
    let work = move || {
        // It fails only where the priority is already the lowest, or may not change.
        let _ = wellhead_sys::lower_thread_priority();
        // Constants and the rows of a change are computed here, without a slot.
        let _limit = LimitScope::enter(Some(server.limits.query_memory.bytes() / 2), None);
        let Login { wire, identity, parameters } = *login;
        let mut socket = Socket::new(wire, runtime, open);
        if let Err(e) = client::run(&server, &mut socket, identity, parameters) {
            socket.close_with(e);
        }
    };
    let thread = std::thread::Builder::new().name("wellhead-postgres".to_owned());
    match thread.stack_size(STACK_BYTES).spawn(work) {
        Ok(_) => is_open.closed().await,
        Err(e) => tracing::warn!("cannot start a thread for a PostgreSQL connection: {e}"),
    }
}

impl Server {
    /// The connection can be canceled until the result is dropped.
    pub fn register(&self) -> SqlResult<CancelKey<'_>> {
        let random = || {
            getrandom::u32().map_err(|e| SqlError::fatal(SqlState::CannotConnectNow, e.to_string()))
        };
        let (mut connections, is_canceled) =
            (self.connections.lock(), Arc::<AtomicBool>::default());
        loop {
            let (id, secret) = ((random()? >> 1) as i32, random()? as i32);
            if let Entry::Vacant(free) = connections.entry(id) {
                free.insert((secret, is_canceled.clone()));
                return Ok(CancelKey { server: self, id, secret, is_canceled });
            }
        }
    }

    fn cancel(&self, id: i32, secret: i32) {
        if let Some((_, flag)) = self.connections.lock().get(&id).filter(|(own, _)| *own == secret)
        {
            flag.store(true, Relaxed);
        }
    }
}

pub struct CancelKey<'a> {
    server: &'a Server,
    pub id: i32,
    pub secret: i32,
    pub is_canceled: Arc<AtomicBool>,
}

impl Drop for CancelKey<'_> {
    fn drop(&mut self) {
        self.server.connections.lock().remove(&self.id);
    }
}
