//! Starts the web console: `wellhead console` for any cluster, or inside a node's process.

pub use wellhead_console::Console;

use crate::connect::{Cluster, has_credentials};
use crate::fail::CommandResult;
use crate::global::Global;
use crate::{output, stop};
use std::path::PathBuf;
use std::sync::Arc;
use wellhead::streams::registry;
use wellhead::{Broker, Error, Result};
use wellhead_console::{Access, Options, Properties};

/// In order of preference.
const PASSWORD_MECHANISMS: [&str; 3] = ["SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"];
const CLIENT_ID: (&str, &str) = ("client.id", "wellhead-console");
const REGISTRY_URL: &str = "schema.registry.url";

#[derive(clap::Args, Debug)]
pub struct ConsoleArgs {
    /// The address to listen on, or a port on loopback; port 0 picks a free port
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:8080")]
    listen: String,
    /// Open this data directory, or attach to the process that has it open
    #[arg(long, value_name = "DIR", conflicts_with = "bootstrap")]
    data: Option<PathBuf>,
    /// Allow changes to topics, records, groups and queries
    #[arg(long, alias = "console-write")]
    write: bool,
    /// A host name by which browsers reach the console; may be repeated
    #[arg(long, value_name = "NAME")]
    host: Vec<String>,
    /// The schema registry [default: $WELLHEAD_REGISTRY]
    #[arg(long, value_name = "URL")]
    registry: Option<String>,
}

/// The console's options of `wellhead serve`.
#[derive(clap::Args, Debug, Default)]
pub struct NodeConsole {
    /// Serve the web console at this address, or at a port on loopback [default: nowhere]
    #[arg(long, value_name = "HOST:PORT")]
    pub console: Option<String>,
    /// Allow changes to topics, records, groups and queries in the console
    #[arg(long, requires = "console")]
    pub console_write: bool,
    /// A host name by which browsers reach the console; may be repeated
    #[arg(long, value_name = "NAME", requires = "console")]
    pub console_host: Vec<String>,
}

pub(crate) fn run(global: &Global, args: ConsoleArgs) -> CommandResult {
    let signal = stop::Signal::new()?;
    let cluster = match &args.data {
        Some(dir) if !dir.is_dir() => {
            let why = format!("there is no data directory {}", dir.display());
            return Err(Error::invalid_arg(why).into());
        }
        Some(dir) => Cluster::at(format!("embedded://{}", dir.display()), global),
        None => Cluster::new(global),
    };
    cluster.check_reachable()?;
    let mut properties = cluster.properties(&[CLIENT_ID]);
    if let Some(url) = cluster.registry(args.registry.as_ref())? {
        let own = cluster.registry_properties(&url).into_iter();
        properties.extend(own.filter(|(name, _)| registry::is_property(name)));
        properties.push((REGISTRY_URL.to_owned(), url));
    }
    let console = Console::start(Options {
        listen: args.listen,
        hosts: args.host,
        write: args.write,
        access: access(&properties),
        properties: Box::new(move || Ok(properties.clone())),
        tls: None,
    })?;
    let mut out = output::Out::stdout(global.json);
    if global.json {
        out.value(&serde_json::json!({ "url": console.url() }))?;
    } else {
        out.line(&format!("{} is the web console", console.url()))?;
    }
    out.flush()?;
    drop(out);
    signal.wait()
}

/// With SASL but no user, each visitor signs in. Given credentials are shared behind a token, and
/// so is the owner's access to a data directory.
fn access(properties: &Properties) -> Access {
    let get = |names: &[&str]| {
        let found = properties.iter().rfind(|(name, _)| names.contains(&name.as_str()));
        found.map(|(_, value)| value.to_ascii_uppercase())
    };
    let chosen = get(&["sasl.mechanism", "sasl.mechanisms"]);
    let mut mechanisms = PASSWORD_MECHANISMS.map(str::to_owned).to_vec();
    mechanisms.retain(|mechanism| chosen.as_ref().is_none_or(|chosen| chosen == mechanism));
    let is_registry_secret = |(name, value): &(String, String)| {
        registry::is_property(name) && (name != REGISTRY_URL || value.contains('@'))
    };
    if get(&["security.protocol"]).is_some_and(|protocol| protocol.starts_with("SASL"))
        && get(&["sasl.username", "sasl.jaas.config"]).is_none()
        && !mechanisms.is_empty()
    {
        Access::Password(mechanisms)
    } else if get(&["bootstrap.servers"]).is_some_and(|address| address.starts_with("EMBEDDED:"))
        || has_credentials(properties)
        || properties.iter().any(is_registry_secret)
    {
        Access::Token
    } else {
        Access::Anonymous
    }
}

impl NodeConsole {
    /// Starts the console, if one is requested. It connects to the best protected listener, so it
    /// is never an easier way in.
    pub fn start(&self, broker: &Broker) -> Result<Option<Console>> {
        let Some(listen) = self.console.clone() else { return Ok(None) };
        let config = &broker.node().config;
        let listeners = config.listener_security.iter().zip(broker.listen_addrs());
        let listener = listeners.zip(broker.advertised_ports()).min_by_key(|((security, _), _)| {
            let takes_passwords =
                security.sasl && !password_mechanisms(&security.mechanisms).is_empty();
            (!takes_passwords, !security.sasl, security.tls().is_none())
        });

        let access = match listener.map(|((security, _), _)| security) {
            Some(security) if security.sasl => {
                Access::Password(password_mechanisms(&security.mechanisms))
            }
            Some(security) if security.tls().is_none() => Access::Anonymous,
            // The console connects as the owner, in process or with the cluster's key.
            _ => Access::Token,
        };
        if access == Access::Password(Vec::new()) {
            return Err(Error::invalid_arg(
                "the console's sign-in needs a listener with SCRAM or PLAIN. With OAuth, each user \
                 can run `wellhead console` with their own credentials",
            ));
        }

        let connection = NodeConnection {
            bootstrap: match listener {
                Some(((_, at), _)) if at.ip().is_unspecified() => {
                    format!("localhost:{}", at.port())
                }
                Some(((_, at), _)) => at.to_string(),
                None => broker.embedded_address(),
            },
            advertised_port: listener.map(|(_, port)| port),
            // An embedded address is the data directory's canonical path.
            data: broker.embedded_address().trim_start_matches("embedded:").into(),
            registry: broker.registry_url(),
            has_sign_in: matches!(access, Access::Password(_)),
        };

        let node = Arc::downgrade(broker.node());
        let tls = move || node.upgrade()?.config.listener_security.iter().find_map(|s| s.tls());
        let console = Console::start(Options {
            listen,
            hosts: self.console_host.clone(),
            write: self.console_write,
            access,
            properties: Box::new(move || connection.properties()),
            tls: if tls().is_some() { Some(Box::new(tls)) } else { None },
        });
        console.map(Some)
    }

    /// Like [`Self::start`], for a shared directory. The console connects as its owner.
    pub fn start_shared(&self, broker: &wellhead::SharedBroker) -> Result<Option<Console>> {
        let Some(listen) = self.console.clone() else { return Ok(None) };
        let mut properties = vec![
            ("bootstrap.servers".to_owned(), broker.bootstrap_servers()),
            (CLIENT_ID.0.to_owned(), CLIENT_ID.1.to_owned()),
        ];
        properties.extend(broker.registry_url().map(|url| (REGISTRY_URL.to_owned(), url)));
        let console = Console::start(Options {
            listen,
            hosts: self.console_host.clone(),
            write: self.console_write,
            access: Access::Token,
            properties: Box::new(move || Ok(properties.clone())),
            tls: None,
        });
        console.map(Some)
    }
}

fn password_mechanisms(enabled: &[String]) -> Vec<String> {
    PASSWORD_MECHANISMS.map(str::to_owned).into_iter().filter(|m| enabled.contains(m)).collect()
}

/// How the console reaches the node in its process.
struct NodeConnection {
    bootstrap: String,
    advertised_port: Option<u16>,
    data: PathBuf,
    registry: Option<String>,
    has_sign_in: bool,
}

impl NodeConnection {
    /// The owner's TLS settings, but never the owner's password. On a SASL listener, the cluster's
    /// key only encrypts the connection and grants nothing.
    fn properties(&self) -> Result<Properties> {
        let (mut own, mut owner) =
            (vec![("bootstrap.servers", &*self.bootstrap), CLIENT_ID], vec![]);
        if let Some(port) = self.advertised_port {
            owner.extend(Broker::owner_access_at(&self.data, port)?);
        }
        if let Some(url) = &self.registry {
            owner.extend(Broker::owner_registry_access(&self.data, url)?);
            own.push((REGISTRY_URL, url));
            own.extend(
                self.has_sign_in.then_some(("basic.auth.credentials.source", "SASL_INHERIT")),
            );
        }
        let mut all: Properties = owner.into_iter().flat_map(|access| access.properties).collect();
        all.retain(|(name, _)| name == "security.protocol" || name.contains("ssl."));
        all.extend(own.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())));
        Ok(all)
    }
}
