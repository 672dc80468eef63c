//! The start of a connection: TLS, the startup message or a cancel request, and authentication.

use crate::error::{SqlError, SqlResult};
use crate::wire::{Wire, violation};
use bytes::{BufMut, BytesMut};
use pgwire::messages::cancel::CancelRequest;
use pgwire::messages::startup::{
    Authentication, GssEncRequest, NegotiateProtocolVersion, PasswordMessageFamily, SslRequest,
    Startup,
};
use pgwire::messages::{DecodeContext, Message, PgWireFrontendMessage, ProtocolVersion};
use std::collections::BTreeMap;
use wellhead_base::SqlState;
use wellhead_broker::extension::{Denial, Gate, Identity};
use wellhead_net::stream::Stream;

const MECHANISM: &str = "SCRAM-SHA-256";

pub enum Request {
    Session(Box<Login>),
    Cancel { id: i32, secret: i32 },
}

pub struct Login {
    pub wire: Wire,
    pub identity: Identity,
    /// Those of the startup message.
    pub parameters: BTreeMap<String, String>,
}

/// None after a failure, which the client has been told.
pub async fn accept(stream: Stream, mut gate: Gate) -> Option<Request> {
    let (mut wire, mut is_encrypted) = (Wire::new(stream), false);
    // A client may ask for GSSAPI and for TLS before it starts.
    for _ in 0..3 {
        let outcome = match wire.read_untyped().await {
            Ok(first) if is_encryption_request(&first) && !is_encrypted => {
                is_encrypted = SslRequest::is_ssl_request_packet(&first) && gate.requires_tls();
                wire.output.put_u8(if is_encrypted { b'S' } else { b'N' });
                wire.flush().await.ok()?;
                if is_encrypted {
                    let stream = gate.accept_tls(wire.into_stream()?).await;
                    let failed = |why: &String| tracing::debug!("a TLS handshake failed: {why}");
                    wire = Wire::new(stream.inspect_err(failed).ok()?);
                }
                continue;
            }
            // Most clients send it without TLS. Its secret is all that it needs.
            Ok(first) if CancelRequest::is_cancel_request_packet(&first) => {
                let request = decode::<CancelRequest>(first).ok()?;
                let (id, secret) = (request.pid, request.secret_key.as_i32()?);
                return Some(Request::Cancel { id, secret });
            }
            Ok(_) if gate.requires_tls() && !is_encrypted => Err(SqlError::fatal(
                SqlState::InvalidAuthorizationSpecification,
                "this listener needs TLS: connect with sslmode=verify-full",
            )),
            Ok(first) => log_in(&mut wire, &gate, first).await,
            Err(e) => Err(e),
        };

        match outcome {
            Ok((identity, parameters)) => {
                return Some(Request::Session(Box::new(Login { wire, identity, parameters })));
            }
            Err(e) => wire.close_with(e).await,
        }
        break;
    }
    None
}

fn is_encryption_request(message: &[u8]) -> bool {
    SslRequest::is_ssl_request_packet(message) || GssEncRequest::is_gss_enc_request_packet(message)
}

fn decode<M: Message>(mut message: BytesMut) -> SqlResult<M> {
    let decoded = M::decode(&mut message, &DecodeContext::new(ProtocolVersion::PROTOCOL3_0));
    decoded.map_err(violation)?.ok_or_else(|| violation("the first message is incomplete"))
}

async fn log_in(
    wire: &mut Wire,
    gate: &Gate,
    first: BytesMut,
) -> SqlResult<(Identity, BTreeMap<String, String>)> {
    let Startup { protocol_number_minor, mut parameters, .. } = decode(first)?;
    let is_extension = |name: &String| name.starts_with("_pq_.");
    let extensions: Vec<_> = parameters.keys().filter(|name| is_extension(name)).cloned().collect();
    parameters.retain(|name, _| !is_extension(name));
    if protocol_number_minor > 0 || !extensions.is_empty() {
        wire.send(&NegotiateProtocolVersion::new(Startup::PROTOCOL_VERSION_3_0, extensions));
    }

    if parameters.contains_key("replication") {
        let why = "replication is not supported: consume the table's topic";
        return Err(SqlError::fatal(SqlState::FeatureNotSupported, why));
    }
    let Some(user) = parameters.get("user").filter(|user| !user.is_empty()) else {
        return Err(SqlError::fatal(
            SqlState::InvalidAuthorizationSpecification,
            "the startup message names no user",
        ));
    };
    let identity = if gate.requires_password() {
        scram(wire, gate, user).await?
    } else {
        gate.admit_without_password()
            .await
            .map_err(|e| denied(e, SqlState::InvalidAuthorizationSpecification))?
    };
    wire.send(&Authentication::Ok);
    Ok((identity, parameters))
}

async fn scram(wire: &mut Wire, gate: &Gate, user: &str) -> SqlResult<Identity> {
    let wrong_password = |denial| denied(denial, SqlState::InvalidPassword);
    let first = challenge(wire, Authentication::SASL(vec![MECHANISM.to_owned()])).await?;
    let first = first.into_sasl_initial_response().map_err(violation)?;
    if first.auth_method != MECHANISM {
        return Err(violation(format!("the only mechanism is {MECHANISM}")));
    }

    let begun = gate.begin_scram(user, &first.data.unwrap_or_default()).await;
    let (exchange, reply) = begun.map_err(wrong_password)?;
    let proof = challenge(wire, Authentication::SASLContinue(reply.into())).await?;
    let proof = proof.into_sasl_response().map_err(violation)?;

    let (identity, reply) =
        gate.finish_scram(exchange, &proof.data).await.map_err(wrong_password)?;
    wire.send(&Authentication::SASLFinal(reply.into()));
    Ok(identity)
}

async fn challenge(wire: &mut Wire, message: Authentication) -> SqlResult<PasswordMessageFamily> {
    wire.send(&message);
    wire.flush().await?;
    match wire.read_early().await? {
        PgWireFrontendMessage::PasswordMessageFamily(response) => Ok(response),
        _ => Err(violation("expected a SASL response")),
    }
}

fn denied(denial: Denial, state: SqlState) -> SqlError {
    match denial {
        Denial::Credentials(why) => SqlError::fatal(state, why),
        Denial::Unavailable(why) => SqlError::fatal(SqlState::CannotConnectNow, why),
    }
}
