//! The schema registry's HTTP listener: authentication, ACLs, and limits on size and time.

use crate::authentication::{AuthError, http_request};
use crate::config::Listener;
use crate::coordinator::schema_registry::{
    RegistryRequest, error_response, forbidden, interrupted,
};
use crate::network::http;
use crate::node::{Node, StaleMetadata};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::header::{ALLOW, HeaderValue};
use hyper::{Method, Request, StatusCode, body::Incoming};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_base::Result;
use wellhead_net::http::server::{HttpService, Response, ResponseFuture, media_type, response};
use wellhead_net::task::Task;
use wellhead_registry::{RestResponse, TOPIC};

const BODY_TIMEOUT: Duration = Duration::from_secs(30);
const BODY_BYTES_MAX: usize = 4 << 20;

const JSON: &str = "application/vnd.schemaregistry.v1+json";

/// Serves the listener until the task is aborted.
pub fn listen(node: &Arc<Node>, listener: &Listener) -> Result<(SocketAddr, Task<()>)> {
    let (shared, requires_auth) = (node.clone(), listener.protocol.sasl);
    let response = move |request: Request<Incoming>| -> ResponseFuture {
        Box::pin(handle(shared.clone(), requires_auth, request))
    };
    let tls = node.certificate_of(listener);
    let service = HttpService::new("the schema registry", tls, Box::new(response));
    http::listen(&node.runtime, listener, service)
}

fn to_http_response(answer: RestResponse) -> Response {
    let status = StatusCode::from_u16(answer.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    response(status, answer.body, JSON)
}

/// Prevents CSRF: a web page can send other content types without a CORS preflight.
fn is_json(request: &Request<Incoming>) -> bool {
    let given = media_type(request.headers());
    given.is_empty() && request.method() != Method::POST
        || given.contains("json")
        || given.starts_with("application/octet-stream")
}

async fn handle(node: Arc<Node>, requires_auth: bool, request: Request<Incoming>) -> Response {
    let authorizer = match http_request::authenticate(&node, &request, requires_auth).await {
        Ok((_, authorizer)) => authorizer,
        Err(AuthError::Stale) => {
            return to_http_response(error_response(503, StaleMetadata::MESSAGE));
        }
        Err(AuthError::Rejected { message, .. }) => {
            let mut response = to_http_response(error_response(401, message));
            http_request::challenge(&node, "schema registry", response.headers_mut());
            return response;
        }
    };

    let is_options = request.method() == Method::OPTIONS;
    let method = request.method().as_str().to_owned();
    let target = request.uri().path_and_query().map_or("/", |p| p.as_str()).to_owned();
    if matches!(*request.method(), Method::POST | Method::PUT) && !is_json(&request) {
        return to_http_response(error_response(
            415,
            format!("HTTP 415 Unsupported Media Type: send Content-Type: {JSON}"),
        ));
    }

    let body = match tokio::time::timeout(
        BODY_TIMEOUT,
        Limited::new(request.into_body(), BODY_BYTES_MAX).collect(),
    )
    .await
    {
        Ok(Ok(body)) => body.to_bytes(),
        Ok(Err(e)) if e.is::<LengthLimitError>() => {
            return to_http_response(error_response(
                413,
                format!("the request body exceeds {BODY_BYTES_MAX} bytes"),
            ));
        }
        Ok(Err(_)) | Err(_) => {
            return to_http_response(error_response(
                408,
                format!("the request body was not received within {} s", BODY_TIMEOUT.as_secs()),
            ));
        }
    };

    let may_write = authorizer.permits(Operation::Write, Kind::Topic, TOPIC);
    if !may_write && !authorizer.authorize(Operation::Read, Kind::Topic, TOPIC) {
        return to_http_response(forbidden("read"));
    }

    // The request runs to completion even if the client disconnects.
    let answered = node.schemas.clone().handle(RegistryRequest { method, target, body, may_write });
    let answer = Task::spawn_on(&node.runtime, answered).await.unwrap_or_else(|_| interrupted());
    if answer.status == StatusCode::FORBIDDEN.as_u16() {
        // Only the registry knows which requests write. Checking again logs the denial.
        authorizer.authorize(Operation::Write, Kind::Topic, TOPIC);
    }

    let mut response = to_http_response(answer);
    if is_options {
        let methods = HeaderValue::from_static("GET, HEAD, POST, PUT, DELETE, OPTIONS");
        response.headers_mut().insert(ALLOW, methods);
    }
    response
}
