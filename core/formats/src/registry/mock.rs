//! An in-process schema registry for tests: `wellhead-registry` behind a loopback socket.

use serde_json::Value;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use wellhead_registry::{Request, State};

pub struct MockRegistry {
    address: SocketAddr,
    state: Arc<Mutex<State>>,
    stopped: Arc<AtomicBool>,
    requests: Arc<AtomicUsize>,
}

fn decide(state: &Mutex<State>, method: &str, target: &str, body: &[u8]) -> (u16, String) {
    let mut state = state.lock().expect("no panic");
    let decision = state.decide(Request { method, target, body }, "test");
    for r in decision.records {
        state
            .replay(r.key.as_bytes(), r.value.as_deref().map(str::as_bytes), 0)
            .expect("a record of its own");
    }
    (decision.response.status, decision.response.body)
}

fn serve(stream: TcpStream, state: &Mutex<State>) -> std::io::Result<()> {
    let mut from = BufReader::new(stream.try_clone()?);
    let mut first = String::new();
    from.read_line(&mut first)?;
    let mut length = 0;
    loop {
        let mut header = String::new();
        if from.read_line(&mut header)? == 0 || header.trim().is_empty() {
            break;
        }
        if let Some(n) = header.to_ascii_lowercase().strip_prefix("content-length:") {
            length = n.trim().parse().unwrap_or(0);
        }
    }
    let mut body = vec![0; length];
    from.read_exact(&mut body)?;
    let mut words = first.split(' ');
    let (method, target) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    let (status, response) = decide(state, method, target, &body);
    let mut stream = stream;
    write!(stream, "HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{response}", response.len())
}

impl MockRegistry {
    pub fn start() -> MockRegistry {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let mock = MockRegistry {
            address: listener.local_addr().expect("an address"),
            state: Arc::default(),
            stopped: Arc::default(),
            requests: Arc::default(),
        };
        let (state, stopped, requests) =
            (mock.state.clone(), mock.stopped.clone(), mock.requests.clone());
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                if stopped.load(Ordering::Acquire) {
                    break;
                }
                requests.fetch_add(1, Ordering::Relaxed);
                let _ = serve(stream, &state);
            }
        });
        mock
    }
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }
    /// The number of HTTP requests received.
    pub fn requests(&self) -> usize {
        self.requests.load(Ordering::Relaxed)
    }
    /// Registers a schema and returns its id.
    pub fn register(&self, subject: &str, schema: &Value) -> u32 {
        let (status, response) = decide(
            &self.state,
            "POST",
            &format!("/subjects/{subject}/versions"),
            schema.to_string().as_bytes(),
        );
        assert_eq!(status, 200, "{response}");
        let response: Value = serde_json::from_str(&response).expect("JSON");
        response["id"].as_u64().expect("an id") as u32
    }
    pub fn get(&self, path: &str) -> Value {
        serde_json::from_str(&decide(&self.state, "GET", path, b"").1).expect("JSON")
    }
    /// Soft-deletes a version.
    pub fn delete(&self, subject: &str, version: u32) {
        let path = format!("/subjects/{subject}/versions/{version}");
        assert_eq!(decide(&self.state, "DELETE", &path, b"").0, 200);
    }
    pub fn disable_compatibility_checks(&self) {
        assert_eq!(decide(&self.state, "PUT", "/config", br#"{"compatibility":"NONE"}"#).0, 200);
    }
}

impl Drop for MockRegistry {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::Release);
        let _ = TcpStream::connect(self.address);
    }
}
