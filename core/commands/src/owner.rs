//! Connects as the owner of a data directory, with the security protocol of the node's listener.

use crate::args::OwnerArgs;
use crate::connect::{Cluster, DEFAULT_DATA_DIR, has_credentials};
use crate::fail::{Failure, Result};
use crate::global::Global;
use crate::stderr::note;
use std::path::Path;
use std::time::{Duration, Instant};
use wellhead::{Admin, Broker, Code};

/// How long a rejected connection is retried before the next security protocol is tried.
const REJECTION_RETRY_TIME: Duration = Duration::from_secs(2);

/// Connects as the owner of --data, or else of the default directory unless -X gives credentials.
pub fn connect_as_owner(global: &Global, own: &OwnerArgs) -> Result<(Cluster, Admin)> {
    let cluster = Cluster::of_directory(global, own.data.as_deref());
    let dir = own.data.as_deref().or_else(|| {
        Some(Path::new(DEFAULT_DATA_DIR))
            .filter(|d| !has_credentials(&global.property) && d.join("meta.properties").exists())
    });
    let Some(dir) = dir else {
        let admin = cluster.admin()?;
        return Ok((cluster, admin));
    };

    if has_credentials(&global.property) {
        note(
            "--data authenticates as the directory's owner, which overrides the credentials of -X \
             and -F. To use them, pass -b HOST:PORT without --data.",
        );
    }

    let recorded = Broker::owner_access(dir)?.map(|access| {
        Ok(cluster.clone().with(access.properties.iter().map(|(k, v)| (k.as_str(), v.clone()))))
    });
    cluster.check_reachable()?;
    // The address may be another listener than the recorded one.
    let has_ca = dir.join("tls-authority.pem").exists();
    let guessed = ["sasl_ssl", "ssl", "sasl_plaintext", "plaintext"]
        .into_iter()
        .filter(|protocol| has_ca || !protocol.ends_with("ssl"))
        .map(|protocol| with_protocol(&cluster, dir, protocol));

    // The first candidate is the likeliest, so its error explains the failure best.
    let mut rejection = None;
    for candidate in recorded.into_iter().chain(guessed) {
        let candidate = candidate?;
        let admin = Admin::new(candidate.properties(&[]))?;
        match probe(&admin, candidate.timeout) {
            Ok(()) => return Ok((candidate, admin)),
            Err(e) if e.code == Code::TIMED_OUT && rejection.is_none() => {
                return Err(candidate.failure(&e));
            }
            Err(e) => _ = rejection.get_or_insert((candidate, e)),
        }
    }

    let failure = rejection.map_or_else(
        || Failure::new("The broker does not respond"),
        |(candidate, e)| candidate.failure(&e),
    );
    Err(failure.hint(format!(
        "{} may belong to another node; name its directory with --data DIR, or give a user's \
         credentials with -X.",
        dir.display()
    )))
}

fn with_protocol(cluster: &Cluster, dir: &Path, protocol: &str) -> Result<Cluster> {
    let (user, password) = Broker::owner_login(dir)?;
    let ca = dir.join("tls-authority.pem").display().to_string();
    let cluster = cluster.clone().with([
        ("security.protocol", protocol.to_owned()),
        ("sasl.mechanism", "SCRAM-SHA-512".to_owned()),
        ("sasl.username", user),
        ("sasl.password", password),
    ]);
    Ok(cluster.with(protocol.ends_with("ssl").then_some(("ssl.ca.location", ca))))
}

/// Fails early only after a rejection. A node that is merely slow has the whole timeout.
fn probe(admin: &Admin, timeout: Duration) -> wellhead::Result<()> {
    let start = Instant::now();
    match admin.metadata(None, REJECTION_RETRY_TIME.min(timeout)) {
        Err(e) if e.code == Code::TIMED_OUT && timeout > REJECTION_RETRY_TIME => {
            admin.metadata(None, timeout.saturating_sub(start.elapsed())).map(drop)
        }
        result => result.map(drop),
    }
}
