//! A broker connection: version negotiation, authentication and client-side throttling.

use super::Cluster;
use crate::stats::{BrokerCounters, ClientInstance};
use bytes::Bytes;
use parking_lot::Mutex;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use wellhead_base::error::Cause;
use wellhead_base::limits::THROTTLE_MAX;
use wellhead_base::{Code, Error, Result};
use wellhead_net::{Address, Connection, NetError};
use wellhead_wire::event_store::{APPEND_IF_API_KEY, ERASURE_VERSION, READ_KEY_API_KEY};
use wellhead_wire::headers::{decode_response, encode_request};
use wellhead_wire::messages::{ApiVersionsRequest, ApiVersionsResponse};
use wellhead_wire::{Api, ApiKey, Request};

/// Our highest ApiVersions version. An older broker responds in version 0 with its own range.
const API_VERSIONS: i16 = 4;

/// What a broker supports, according to its ApiVersions response.
#[derive(Clone, Debug, Default)]
pub(crate) struct BrokerApiVersions {
    /// (key, lowest version, highest version), sorted by key.
    apis: Vec<(i16, i16, i16)>,
    /// The cluster's finalized `transaction.version`.
    pub transaction_version: i16,
}

impl BrokerApiVersions {
    pub fn of(r: &ApiVersionsResponse) -> BrokerApiVersions {
        let mut v: Vec<_> =
            r.api_keys.iter().map(|k| (k.api_key, k.min_version, k.max_version)).collect();
        v.sort_unstable();
        let feature = r.finalized_features.iter().find(|f| f.name == "transaction.version");
        BrokerApiVersions {
            apis: v,
            transaction_version: feature.map_or(0, |f| f.max_version_level),
        }
    }
    pub fn supports(&self, key: i16) -> bool {
        self.apis.iter().any(|api| api.0 == key)
    }
    /// The newest version that both sides serve, at most `max`.
    pub fn newest<R: Request>(&self, max: i16) -> Result<i16> {
        match R::API_KEY {
            READ_KEY_API_KEY | APPEND_IF_API_KEY => self.newest_own(R::API_KEY, R::NAME, max),
            key => self.newest_of(key, max),
        }
    }
    /// Wellhead's own APIs are not in Kafka's table, and keep all their versions.
    fn newest_own(&self, key: i16, name: &str, max: i16) -> Result<i16> {
        if let Some((.., high)) = self.apis.iter().find(|api| api.0 == key) {
            return Ok(max.min(ERASURE_VERSION).min(*high).max(0));
        }
        Err(Error::new(Code::UNSUPPORTED_FEATURE, format!("the broker does not support {name}")))
    }
    pub fn newest_of(&self, key: i16, max: i16) -> Result<i16> {
        let api = Api::find(key).expect("requests have a key of the table");
        let lacking = |what: String| {
            Err(Error::new(Code::UNSUPPORTED_FEATURE, format!("the broker {what} {}", api.name)))
        };
        let Ok(i) = self.apis.binary_search_by_key(&key, |v| v.0) else {
            return lacking("does not support".into());
        };
        let (_, low, high) = self.apis[i];
        let newest = api.max.min(high).min(max);
        if newest < low.max(api.clients_from) {
            lacking(format!("supports only versions {low} to {high} of"))
        } else {
            Ok(newest)
        }
    }
}

#[derive(Debug)]
pub(crate) struct BrokerConnection {
    pub conn: Connection,
    pub versions: BrokerApiVersions,
    pub address: Address,
    pub counters: Arc<BrokerCounters>,
    identity: ClientInstance,
    /// SASL is not configured, and no request after ApiVersions has succeeded yet.
    may_need_sasl: AtomicBool,
    /// The broker does not read from this connection until then (KIP-219).
    muted_until: Mutex<Option<Instant>>,
    /// When to re-authenticate, if the session expires.
    reauth_due: Mutex<Option<Instant>>,
}

/// When to renew a session of this lifetime (KIP-368).
fn reauth_due(lifetime: Duration) -> Instant {
    Instant::now() + lifetime.mul_f64(0.85)
}

/// Whether the client must apply the throttle time (KIP-219). In older versions the broker delays
/// the response.
fn client_should_throttle(api: ApiKey, version: i16) -> bool {
    let first = match api {
        ApiKey::Fetch => 8,
        ApiKey::Produce | ApiKey::Metadata => 6,
        ApiKey::OffsetCommit | ApiKey::OffsetFetch => 4,
        ApiKey::ListOffsets | ApiKey::JoinGroup | ApiKey::CreateTopics => 3,
        ApiKey::FindCoordinator
        | ApiKey::Heartbeat
        | ApiKey::LeaveGroup
        | ApiKey::SyncGroup
        | ApiKey::DescribeGroups
        | ApiKey::ListGroups
        | ApiKey::ApiVersions
        | ApiKey::DeleteTopics
        | ApiKey::DescribeConfigs => 2,
        ApiKey::DeleteRecords
        | ApiKey::InitProducerId
        | ApiKey::AlterConfigs
        | ApiKey::CreatePartitions
        | ApiKey::DeleteGroups
        | ApiKey::DescribeAcls
        | ApiKey::CreateAcls
        | ApiKey::DeleteAcls
        | ApiKey::AddPartitionsToTxn
        | ApiKey::AddOffsetsToTxn
        | ApiKey::EndTxn
        | ApiKey::TxnOffsetCommit => 1,
        // Newer APIs always work this way, or have no throttle time.
        _ => 0,
    };
    version >= first
}

impl Drop for BrokerConnection {
    fn drop(&mut self) {
        self.counters.disconnected();
    }
}

impl BrokerConnection {
    /// Connects, negotiates versions and authenticates.
    pub async fn connect(
        address: &Address,
        cluster: &Cluster,
    ) -> Result<BrokerConnection, NetError> {
        let conn = Connection::connect(address, &cluster.cfg.connect).await?;

        let ask = async {
            let mut version = API_VERSIONS;
            loop {
                let request = ApiVersionsRequest {
                    client_software_name: if version >= 3 {
                        "wellhead".into()
                    } else {
                        String::new()
                    },
                    client_software_version: if version >= 3 {
                        env!("CARGO_PKG_VERSION").into()
                    } else {
                        String::new()
                    },
                };

                let bad = |e: String| NetError::BadFrame(format!("ApiVersions: {e}"));
                let frame = encode_request(
                    &request,
                    version,
                    cluster.correlation_id(),
                    Some(&cluster.cfg.client_id),
                )
                .map_err(|e| bad(e.to_string()))?;
                let bytes = conn.call(vec![frame]).await?;

                let refused =
                    bytes.get(4..6) == Some(&Code::UNSUPPORTED_VERSION.get().to_be_bytes()[..]);
                if refused && version > 0 {
                    // Kafka returns its range in version 0. Other brokers use their own format;
                    // then try lower versions.
                    let response = decode_response::<ApiVersionsResponse>(&bytes, 0).ok();
                    let known = response.and_then(|(_, r)| {
                        BrokerApiVersions::of(&r).newest::<ApiVersionsRequest>(version - 1).ok()
                    });
                    version = known.unwrap_or(if version > 3 { 3 } else { 0 });
                    continue;
                }

                let (_, r): (_, ApiVersionsResponse) =
                    decode_response(&bytes, version).map_err(|e| bad(e.to_string()))?;
                if r.error_code != 0 {
                    return Err(bad(Code(r.error_code).to_string()));
                }
                if let Some(k) =
                    r.api_keys.iter().find(|k| k.min_version < 0 || k.min_version > k.max_version)
                {
                    // An invalid range would otherwise be used for the connection's lifetime.
                    return Err(bad(format!(
                        "versions {} to {} of API {}",
                        k.min_version, k.max_version, k.api_key
                    )));
                }
                return Ok(BrokerApiVersions::of(&r));
            }
        };

        let handshake = async {
            let versions = ask.await?;
            if let Some(sasl) =
                cluster.cfg.sasl.as_ref().filter(|_| !matches!(address, Address::Embedded(_)))
            {
                let lifetime = sasl
                    .authenticate(&conn, &cluster.cfg.client_id, || cluster.correlation_id())
                    .await?;
                return Ok((versions, lifetime.map(reauth_due)));
            }
            Ok::<_, NetError>((versions, None))
        };
        let (versions, due) = tokio::time::timeout(cluster.cfg.connect.setup_timeout, handshake)
            .await
            .map_err(|_| NetError::Timeout)??;

        let counters = cluster.counters(address);
        counters.connected();
        let (address, identity) = (address.clone(), cluster.cfg.identity.clone());
        let may_need_sasl =
            AtomicBool::new(cluster.cfg.sasl.is_none() && !matches!(address, Address::Embedded(_)));
        Ok(BrokerConnection {
            conn,
            versions,
            address,
            counters,
            identity,
            may_need_sasl,
            muted_until: Mutex::default(),
            reauth_due: Mutex::new(due),
        })
    }

    /// The time until re-authentication, or None if the session does not expire.
    pub fn reauth_due(&self) -> Option<Duration> {
        self.reauth_due.lock().map(|due| due.saturating_duration_since(Instant::now()))
    }
    /// Waits for in-flight requests, then re-authenticates. After an error the connection is
    /// unusable.
    pub async fn reauthenticate_if_due(&self, cluster: &Cluster) -> Result<(), NetError> {
        const POLL_INTERVAL: Duration = Duration::from_millis(2);
        let Some(sasl) =
            cluster.cfg.sasl.as_ref().filter(|_| self.reauth_due() == Some(Duration::ZERO))
        else {
            return Ok(());
        };
        let again = async {
            while self.conn.in_flight() > 0 {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            sasl.authenticate(&self.conn, &cluster.cfg.client_id, || cluster.correlation_id()).await
        };
        let lifetime = tokio::time::timeout(cluster.cfg.connect.setup_timeout, again)
            .await
            .map_err(|_| NetError::Timeout)??;
        *self.reauth_due.lock() = lifetime.map(reauth_due);
        tracing::debug!(broker = %self.address, "re-authenticated");
        Ok(())
    }

    /// Applies a response's throttle time.
    pub fn throttled(&self, api: i16, version: i16, ms: i32) {
        if ms > 0 && ApiKey::from_i16(api).is_some_and(|api| client_should_throttle(api, version)) {
            let until = Instant::now() + Duration::from_millis(ms as u64).min(THROTTLE_MAX);
            *self.muted_until.lock() = Some(until);
        }
        if self.counters.throttled(ms) {
            self.identity.throttled(&self.address, ms);
        }
    }
    /// The remaining throttle time.
    pub fn muted(&self) -> Duration {
        let mut until = self.muted_until.lock();
        let left = until.map_or(Duration::ZERO, |t| t.saturating_duration_since(Instant::now()));
        if left.is_zero() {
            *until = None;
        }
        left
    }
    pub async fn wait_unthrottled(&self) {
        let left = self.muted();
        if !left.is_zero() {
            tokio::time::sleep(left).await;
        }
    }

    /// Queues a request immediately and records its statistics. See `Connection::call` for `parts`.
    pub fn call(
        &self,
        parts: Vec<Bytes>,
    ) -> impl Future<Output = Result<Bytes, NetError>> + Send + 'static {
        let waits = self.counters.track(self.sent(&parts));
        let answer = self.conn.call(parts);
        async move {
            let answer = answer.await;
            match &answer {
                Ok(bytes) => waits.answered(bytes.len()),
                Err(_) => waits.failed(),
            }
            answer
        }
    }
    /// Like `call`, for a request without a response.
    pub fn send_one_way(&self, parts: Vec<Bytes>) -> Result<(), NetError> {
        self.sent(&parts);
        self.conn.send_one_way(parts)
    }
    fn sent(&self, parts: &[Bytes]) -> Instant {
        self.counters
            .sent(parts.first().map_or(&[], |p| &p[..]), parts.iter().map(Bytes::len).sum())
    }

    /// A timeout closes the connection, because the late response would block subsequent requests.
    pub async fn await_response(
        &self,
        timeout: Duration,
        answer: impl Future<Output = Result<Bytes, NetError>>,
    ) -> Result<Bytes> {
        match tokio::time::timeout(timeout, answer).await {
            Ok(Ok(bytes)) => {
                self.may_need_sasl.store(false, Ordering::Relaxed);
                Ok(bytes)
            }
            Ok(Err(NetError::Closed)) if self.may_need_sasl.load(Ordering::Relaxed) => {
                Err(Error::new(
                    Code::TRANSPORT,
                    format!(
                        "{}: the connection closed at the first request: the broker may \
                         require authentication (security.protocol=sasl_plaintext or sasl_ssl)",
                        self.address
                    ),
                )
                .with_cause(Cause::SecurityProtocol))
            }
            Ok(Err(e)) => Err(super::transport_error(&self.address, &e)),
            Err(_) => {
                self.conn.close();
                Err(Error::new(
                    Code::TIMED_OUT,
                    format!("{}: no response within {} ms", self.address, timeout.as_millis()),
                ))
            }
        }
    }

    /// Closes the connection after a malformed response.
    pub fn decode_failed(&self, what: &str, e: &wellhead_wire::DecodeError) -> Error {
        self.conn.close();
        self.counters.decode_failed();
        Error::new(Code::BAD_MSG, format!("{}: malformed response to {what}: {e}", self.address))
    }
}
