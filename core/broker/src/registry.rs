//! The schema registry's door: HTTP, logins and rights, bounds on bodies and time. Does not own:
//! connections (`http`), the answers and which node gives them (`schemas`).

use crate::config::Listener;
use crate::http::{self, Door, with_type};
use crate::login::{AuthError, web};
use crate::node::{Node, StaleMetadata};
use crate::schemas::{Question, interrupted, no_right, refused};
use bytes::Bytes;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::header::{ALLOW, CONTENT_TYPE, HeaderValue, WWW_AUTHENTICATE};
use hyper::{Method, Request, Response, StatusCode, body::Incoming};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_base::Result;
use wellhead_registry::{Answer, TOPIC};

const CONNECTIONS_MAX: usize = 512;
/// Clients keep connections for later; one that rests for longer is closed.
const HEAD: Duration = Duration::from_secs(120);
/// Long enough for none to end while it is in use.
const CONNECTION: Duration = Duration::from_secs(24 * 3600);
/// A request's body must come within this.
const BODY: Duration = Duration::from_secs(30);
const BODY_BYTES_MAX: usize = 4 << 20;

const JSON: &str = "application/vnd.schemaregistry.v1+json";

/// Answers on the listener until the task is aborted.
pub fn listen(node: &Arc<Node>, listener: &Listener) -> Result<(SocketAddr, JoinHandle<()>)> {
    let (asked, guarded) = (node.clone(), listener.protocol.sasl);
    let answer = move |request: Request<Incoming>| -> http::Answering {
        Box::pin(answer(asked.clone(), guarded, request))
    };
    let door = Door {
        what: "the schema registry",
        connections_max: CONNECTIONS_MAX,
        head: HEAD,
        connection: CONNECTION,
        tls: node.certificate_of(listener),
        answer: Box::new(answer),
    };
    http::listen(&node.runtime, listener, door)
}

fn response(answer: Answer) -> Response<Full<Bytes>> {
    let status = StatusCode::from_u16(answer.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    with_type(status, answer.body, JSON)
}

/// Whether a body is one of a client: a web page of elsewhere can send others without being asked.
fn is_json(request: &Request<Incoming>) -> bool {
    let given = request
        .headers()
        .get(CONTENT_TYPE)
        .and_then(|t| t.to_str().ok())
        .unwrap_or("")
        .to_ascii_lowercase();
    given.is_empty() && request.method() != Method::POST
        || given.contains("json")
        || given.starts_with("application/octet-stream")
}

/// `guarded`: whether clients log in.
async fn answer(
    node: Arc<Node>,
    guarded: bool,
    request: Request<Incoming>,
) -> Response<Full<Bytes>> {
    let rights = match web::authenticate(&node, &request, guarded).await {
        Ok(rights) => rights,
        Err(AuthError::Stale) => return response(refused(503, StaleMetadata::MESSAGE)),
        Err(AuthError::Rejected { message, .. }) => {
            let mut response = response(refused(401, message));
            response.headers_mut().insert(
                WWW_AUTHENTICATE,
                HeaderValue::from_static("Basic realm=\"schema registry\", charset=\"UTF-8\""),
            );
            if node.config.doors.iter().any(|door| door.bearer.is_some()) {
                let bearer = HeaderValue::from_static("Bearer realm=\"schema registry\"");
                response.headers_mut().append(WWW_AUTHENTICATE, bearer);
            }
            return response;
        }
    };
    let is_options = request.method() == Method::OPTIONS;
    let method = request.method().as_str().to_owned();
    let target = request.uri().path_and_query().map_or("/", |p| p.as_str()).to_owned();
    if matches!(*request.method(), Method::POST | Method::PUT) && !is_json(&request) {
        return response(refused(
            415,
            format!("HTTP 415 Unsupported Media Type: send Content-Type: {JSON}"),
        ));
    }
    let body = match tokio::time::timeout(
        BODY,
        Limited::new(request.into_body(), BODY_BYTES_MAX).collect(),
    )
    .await
    {
        Ok(Ok(body)) => body.to_bytes(),
        Ok(Err(e)) if e.is::<LengthLimitError>() => {
            return response(refused(
                413,
                format!("a request's body has at most {BODY_BYTES_MAX} bytes"),
            ));
        }
        Ok(Err(_)) | Err(_) => {
            return response(refused(
                408,
                format!("the request's body did not come within {} s", BODY.as_secs()),
            ));
        }
    };
    let may_write = rights.permits(Operation::Write, Kind::Topic, TOPIC);
    if !may_write && !rights.may(Operation::Read, Kind::Topic, TOPIC) {
        return response(no_right("read"));
    }
    // What was begun is brought to its end, whether or not the client waits for it.
    let answered = node.schemas.clone().answer(Question { method, target, body, may_write });
    let answer = node.runtime.spawn(answered).await.unwrap_or_else(|_| interrupted());
    if answer.status == StatusCode::FORBIDDEN.as_u16() {
        // Only the registry knows which requests write. Checking again logs the denial.
        rights.may(Operation::Write, Kind::Topic, TOPIC);
    }
    let mut response = response(answer);
    if is_options {
        let methods = HeaderValue::from_static("GET, HEAD, POST, PUT, DELETE, OPTIONS");
        response.headers_mut().insert(ALLOW, methods);
    }
    response
}
