//! `wellhead serve`: runs a node until SIGTERM, SIGINT or a disk failure.

mod environment;
mod security;

use crate::args::Serve;
use crate::connect::DEFAULT_DATA_DIR;
use crate::fail::{CommandResult, Failure, Result};
use crate::{output, properties, stop};
use std::io::ErrorKind;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use wellhead::{Broker, raise_open_files_limit};
use wellhead_base::error::Cause;
use wellhead_base::props::{self, broker};

/// What `serve` and `--version` add in a build of the profile `dev`.
pub const BUILD_NOTE: Option<&str> = if cfg!(debug_assertions) {
    Some("this build is unoptimized; `make wheel` and `make install` build at full speed")
} else {
    None
};

pub fn run(args: &Serve) -> CommandResult {
    let plan = plan(args)?;
    // Listen before opening the broker, so that a signal during startup shuts down gracefully.
    let signal = stop::Signal::new()?;
    wellhead_sys::crash::promise_clean_exit();
    raise_open_files_limit();
    disable_core_dumps();

    let broker = open(&plan, &signal)?;
    let console = args.console.start(&broker)?;

    let listens = broker.bootstrap_servers();
    let others: Vec<String> =
        broker.listen_addrs().iter().skip(1).map(|a| format!(", {a}")).collect();
    let data = std::fs::canonicalize(&plan.data).unwrap_or_else(|_| plan.data.clone());
    let mut out = output::Out::stdout(false);
    // The server keeps running if stdout is closed.
    let _ = out.line(&format!(
        "wellhead {} listens on {listens}{}, data in {}, durability {}",
        wellhead::VERSION_AND_COMMIT,
        others.concat(),
        data.display(),
        plan.durability
    ));

    if args.tls || args.sasl {
        for line in security::client_settings(&broker, plan.ca_file.as_deref()) {
            let _ = out.line(&line);
        }
    }
    if let Some(admin) = broker.admin_addr() {
        let has_tls = broker.node().config.admin.as_ref().is_some_and(|l| l.protocol.tls);
        let url = format!("{}://{admin}", if has_tls { "https" } else { "http" });
        let _ = out.line(&format!("{url}/metrics is answered, /healthz and /readyz too"));
    }
    if let Some(url) = broker.registry_url() {
        let _ = out.line(&format!("{url} is a schema registry"));
    }
    if let Some(url) = broker.ingest_url() {
        let _ = out.line(&format!("{url}/topics/NAME accepts JSON lines"));
        let _ = out.line(&format!("{url} is an OTLP/HTTP endpoint"));
    }
    if let Some(url) = broker.postgres_url() {
        let _ = out.line(&format!("{url} serves SQL to PostgreSQL's clients"));
    }
    if let Some(console) = &console {
        let _ = out.line(&format!("{} is the web console", console.url()));
    }
    if let Some(note) = BUILD_NOTE {
        let _ = out.line(note);
    }

    if std::io::stdout().is_terminal() {
        let at = if listens.ends_with(":9092") && plan.listen.starts_with("127.0.0.1") {
            String::new()
        } else {
            format!(" -b {listens}")
        };
        let _ = out.line(&format!(
            "next: echo hello | wellhead produce orders{at}; wellhead consume orders{at} -o \
             beginning -e"
        ));
    }
    let _ = out.flush();
    drop(out);

    broker.when_failed(signal.shutdown_trigger());
    signal.wait()?;
    drop(console);
    broker.close()?;
    // The failure is already in the log.
    broker.failure().map_or(Ok(()), |_| Err(Failure::already_reported(1)))
}

/// Keys, passwords and the cluster's token are in this process's memory: no core dump has them, and
/// on Linux no other process of the same user may read them.
pub fn disable_core_dumps() {
    if let Err(e) = wellhead_sys::disable_core_dumps() {
        tracing::warn!(
            target: "wellhead_cli::serve",
            "cannot disable core dumps, which would contain secret keys: {e}"
        );
    }
}

/// Opens the broker. One that is still looking for its cluster has no state and can exit safely.
fn open(plan: &Plan, signal: &stop::Signal) -> Result<Broker> {
    let opened = if plan.joins {
        let (data, properties) = (plan.data.clone(), plan.properties.clone());
        let (done, wait) = std::sync::mpsc::sync_channel(1);
        std::thread::spawn(move || drop(done.send(Broker::open_server(&data, &properties))));
        loop {
            match wait.recv_timeout(std::time::Duration::from_millis(50)) {
                Ok(opened) => break opened,
                Err(std::sync::mpsc::RecvTimeoutError::Timeout)
                    if !plan.data.join("meta.properties").exists() =>
                {
                    signal.early()?;
                }
                Err(std::sync::mpsc::RecvTimeoutError::Timeout) => {}
                Err(e) => return Err(Failure::new(e.to_string())),
            }
        }
    } else {
        Broker::open_server(&plan.data, &plan.properties)
    };
    opened.map_err(|e| explain(&e))
}

#[derive(Debug)]
pub struct Plan {
    pub data: PathBuf,
    pub listen: String,
    pub properties: Vec<(String, String)>,
    durability: String,
    /// The node has no data yet and must get its identity from a cluster.
    joins: bool,
    /// The CA file for clients, if the certificate is generated.
    ca_file: Option<PathBuf>,
}

/// Combines the sources of settings. Arguments override -c, then come `KAFKA_*` and the file.
pub fn plan(args: &Serve) -> Result<Plan> {
    let mut properties =
        args.config.as_deref().map(properties::read).transpose()?.unwrap_or_default();
    for (name, value) in environment::properties(&properties)? {
        properties.retain(|(k, _)| broker::find(k).map_or(k.as_str(), |p| p.name) != name);
        properties.push((name, value));
    }
    let of_file = properties.len();
    properties.extend(args.property.iter().cloned());

    let data = data(args, &mut properties, of_file);
    if args.config.is_none()
        && !properties.iter().any(|(k, _)| k.starts_with("log.retention."))
        && was_kafka_directory(&data)
    {
        properties.push(("log.retention.ms".to_owned(), "-1".to_owned()));
        tracing::warn!(
            target: "wellhead_cli::serve",
            "{} was written by Apache Kafka, whose retention is in its server.properties. \
             Until you pass that file with --config or set -c log.retention.hours, only \
             topics with their own retention delete records by age",
            data.display()
        );
    }

    let listen = match &args.listen {
        Some(l) => l.clone(),
        None => last(&properties, &["listeners"]).unwrap_or_else(|| "127.0.0.1:9092".to_owned()),
    };
    let listen = security::apply_flags(args, listen, &mut properties)?;
    properties.retain(|(k, _)| k != "listeners");
    properties.push(("listeners".to_owned(), listen.clone()));

    if args.allow_unauthenticated {
        properties.push(("wellhead.allow.unauthenticated".to_owned(), "true".to_owned()));
    }

    let joins = join(args, &data, &mut properties)?;
    let ca_file = security::provide_certificate(args, &data, &mut properties)?;
    properties.extend(args.admin.iter().map(|a| ("wellhead.admin.listener".to_owned(), a.clone())));
    properties.extend(args.registry.iter().map(|r| ("registry.listeners".to_owned(), r.clone())));
    properties
        .extend(args.ingest.iter().map(|a| ("wellhead.ingest.listeners".to_owned(), a.clone())));
    let postgres = args.postgres.iter().cloned();
    properties.extend(postgres.map(|at| ("wellhead.postgres.listeners".to_owned(), at)));

    let name = "wellhead.durability";
    let durability = last(&properties, &[name])
        .or_else(|| props::find(broker::TABLE, name).map(|p| p.default.to_owned()))
        .unwrap_or_default();
    Ok(Plan { data, listen, properties, durability, joins, ca_file })
}

/// The last value that one of these names was given, and that is not empty.
fn last(properties: &[(String, String)], names: &[&str]) -> Option<String> {
    properties
        .iter()
        .rev()
        .find(|(k, v)| names.contains(&k.as_str()) && !v.is_empty())
        .map(|(_, v)| v.clone())
}

/// The data directory. The first `of_file` of the properties are from --config or `KAFKA_*`.
fn data(args: &Serve, properties: &mut Vec<(String, String)>, of_file: usize) -> PathBuf {
    let dirs = last(properties, &["log.dirs"])
        .or_else(|| last(properties, &["log.dir"]))
        .unwrap_or_default();
    let mut dirs = dirs.split(',').map(str::trim).filter(|d| !d.is_empty()).map(PathBuf::from);
    match &args.data {
        Some(d) => {
            if !dirs.any(|dir| dir == *d) {
                // The directory overrides the file's, which must stay untouched.
                let mut at = 0..;
                properties.retain(|(k, _)| {
                    let in_file = at.next() < Some(of_file);
                    !(matches!(k.as_str(), "log.dirs" | "log.dir")
                        || in_file && k == "metadata.log.dir")
                });
            }
            d.clone()
        }
        None => dirs.next().unwrap_or_else(|| PathBuf::from(DEFAULT_DATA_DIR)),
    }
}

/// Adds the properties for joining a cluster. Returns whether the node has no data yet and must get
/// its identity from that cluster.
fn join(args: &Serve, data: &Path, properties: &mut Vec<(String, String)>) -> Result<bool> {
    if let Some(join) = &args.join {
        properties.push(("wellhead.join".to_owned(), join.clone()));
    }
    // A token in the arguments would be in the list of processes.
    let variables = [
        ("WELLHEAD_TOKEN", "wellhead.cluster.token"),
        ("WELLHEAD_TOKEN_FILE", "wellhead.cluster.token.file"),
    ];
    let token = variables.into_iter().find_map(|(variable, property)| {
        let value = std::env::var(variable).ok().filter(|v| !v.trim().is_empty())?;
        Some((variable, (property.to_owned(), value)))
    });
    let place =
        last(properties, &["metadata.log.dir"]).map_or_else(|| data.to_owned(), PathBuf::from);
    let new = !["meta.properties", "node.identity"].iter().any(|name| place.join(name).exists());
    let has_seeds = last(properties, &["wellhead.join"]).is_some()
        || ["controller.quorum.voters", "controller.quorum.bootstrap.servers"]
            .iter()
            .any(|name| last(properties, &[name]).is_some_and(|list| list.contains(',')));
    match token {
        Some((_, property)) if has_seeds => properties.push(property),
        // A disk that is not there, on a node of a cluster.
        Some((variable, _)) if new => {
            return Err(Failure::new(format!(
                "{} has no data, and {variable} is the token of a cluster: this node would \
                 start a separate cluster",
                place.display()
            ))
            .hint(format!(
                "List the cluster's nodes with --join HOST:PORT,..., or look why the disk is \
                 empty. To run a single node, unset {variable}."
            )));
        }
        _ => {}
    }
    Ok(new && has_seeds)
}

/// Whether Kafka ran on the directory. Only Kafka's controller writes this file.
fn was_kafka_directory(data: &Path) -> bool {
    data.join("__cluster_metadata-0").join("quorum-state").exists()
}

/// Adds the remedy to a failure that another data directory would avoid.
fn explain(e: &wellhead::Error) -> Failure {
    let failure = Failure::new(e.message());
    let Some(Cause::DirectoryIo(kind)) = e.typed_cause() else { return failure };
    match kind {
        ErrorKind::PermissionDenied
        | ErrorKind::ReadOnlyFilesystem
        | ErrorKind::NotADirectory
        | ErrorKind::AlreadyExists => {
            failure.hint("Choose a directory that you may write with --data DIR.")
        }
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => failure
            .hint("Make room on that disk, or choose a directory on another with --data DIR."),
        _ => failure,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn args() -> Serve {
        Serve {
            data: None,
            listen: None,
            join: None,
            tls: false,
            tls_name: Vec::new(),
            sasl: false,
            allow_unauthenticated: false,
            admin: None,
            ingest: None,
            postgres: None,
            console: crate::console::NodeConsole::default(),
            registry: None,
            property: Vec::new(),
            config: None,
            log_format: None,
        }
    }
    fn get<'a>(p: &'a Plan, k: &str) -> Vec<&'a str> {
        p.properties.iter().filter(|(n, _)| n == k).map(|(_, v)| v.as_str()).collect()
    }

    #[test]
    fn no_core_dump_has_the_keys_of_a_node() {
        disable_core_dumps();
        assert!(!wellhead_sys::may_dump_core());
    }

    #[test]
    fn defaults_are_local() {
        let p = plan(&args()).unwrap();
        assert_eq!(
            (p.data.as_path(), p.listen.as_str(), p.durability.as_str()),
            (Path::new("wellhead-data"), "127.0.0.1:9092", "fsync")
        );
        assert_eq!(get(&p, "listeners"), ["127.0.0.1:9092"]);
    }

    #[test]
    fn tls_and_sasl_need_one_flag_each() {
        let dir = tempfile::tempdir().unwrap();
        let data = Some(dir.path().join("d"));
        let p = plan(&Serve {
            data: data.clone(),
            tls: true,
            sasl: true,
            listen: Some("0.0.0.0:9092".into()),
            ..args()
        })
        .unwrap();
        assert_eq!(p.listen, "SASL_SSL://0.0.0.0:9092");
        assert!(Broker::listener_warnings(&p.properties).unwrap().is_empty());
        assert!(dir.path().join("d/tls.pem").exists() && p.ca_file.unwrap().is_absolute());
        let p = plan(&Serve { data: data.clone(), sasl: true, ..args() }).unwrap();
        assert_eq!(get(&p, "listeners"), ["SASL_PLAINTEXT://127.0.0.1:9092"]);
        let p =
            plan(&Serve { data, listen: Some("127.0.0.1:1,PLAINTEXT://:9092".into()), ..args() })
                .unwrap();
        let warnings = Broker::listener_warnings(&p.properties).unwrap();
        assert!(matches!(&warnings[..], [only] if only.contains("PLAINTEXT://:9092")));
    }

    #[test]
    fn configuration_precedence() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("server.properties");
        std::fs::write(
            &file,
            "listeners=PLAINTEXT://:1\nlog.dirs=/from/file\nnum.partitions=4\n\
            wellhead.durability=page-cache\n",
        )
        .unwrap();
        let p = plan(&Serve {
            config: Some(file.clone()),
            property: vec![("num.partitions".into(), "5".into())],
            ..args()
        })
        .unwrap();
        assert_eq!(p.data, Path::new("/from/file"));
        assert_eq!(get(&p, "listeners"), ["PLAINTEXT://:1"]);
        assert_eq!(get(&p, "num.partitions").last(), Some(&"5"));
        assert_eq!(p.durability, "page-cache");
        let p =
            plan(&Serve { config: Some(file.clone()), data: Some("/from/file".into()), ..args() })
                .unwrap();
        assert_eq!(get(&p, "log.dirs"), ["/from/file"]);
        let p = plan(&Serve {
            config: Some(file),
            data: Some("/d".into()),
            listen: Some("h:2".into()),
            ..args()
        })
        .unwrap();
        assert_eq!((p.data.as_path(), get(&p, "listeners")), (Path::new("/d"), vec!["h:2"]));
        assert!(get(&p, "log.dirs").is_empty());
        let missing = plan(&Serve { config: Some(dir.path().join("none")), ..args() })
            .unwrap_err()
            .to_string();
        assert!(missing.contains("none"), "{missing}");
    }

    #[test]
    fn multiple_log_dirs_are_passed_to_the_broker() {
        let property = |k: &str, v: &str| (k.to_owned(), v.to_owned());
        let given = vec![
            property("log.dir", "/x"),
            property("log.dirs", "/a, /b"),
            property("metadata.log.dir", "/m"),
        ];
        let p = plan(&Serve { property: given.clone(), ..args() }).unwrap();
        assert_eq!(
            (p.data.as_path(), get(&p, "log.dirs"), get(&p, "metadata.log.dir")),
            (Path::new("/a"), vec!["/a, /b"], vec!["/m"])
        );
        // Properties given with --data apply to that directory.
        let p = plan(&Serve { property: given, data: Some("/copy".into()), ..args() }).unwrap();
        assert_eq!(
            (p.data.as_path(), get(&p, "log.dirs"), get(&p, "metadata.log.dir")),
            (Path::new("/copy"), vec![], vec!["/m"])
        );
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "log.dirs=/a,/b\nmetadata.log.dir=/m\n").unwrap();
        let p =
            plan(&Serve { config: Some(file.path().into()), data: Some("/copy".into()), ..args() })
                .unwrap();
        assert_eq!((get(&p, "log.dirs"), get(&p, "metadata.log.dir")), (vec![], vec![]));
    }

    /// Kafka stores its retention settings in server.properties, not in the data directory.
    #[test]
    fn kafka_records_are_kept_until_retention_is_configured() {
        let dir = tempfile::tempdir().unwrap();
        let retention = |property: &[(&str, &str)], config: Option<&Path>| {
            let property =
                property.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
            let p = plan(&Serve {
                data: Some(dir.path().into()),
                property,
                config: config.map(Path::to_owned),
                ..args()
            })
            .unwrap();
            p.properties
                .into_iter()
                .filter(|(k, _)| k.starts_with("log.retention."))
                .map(|(k, v)| format!("{k}={v}"))
                .collect::<Vec<_>>()
        };
        assert!(retention(&[], None).is_empty());
        std::fs::create_dir(dir.path().join("__cluster_metadata-0")).unwrap();
        std::fs::write(dir.path().join("__cluster_metadata-0/quorum-state"), "{}").unwrap();
        assert_eq!(retention(&[], None), ["log.retention.ms=-1"]);
        assert_eq!(retention(&[("log.retention.hours", "5")], None), ["log.retention.hours=5"]);
        let file = dir.path().join("server.properties");
        std::fs::write(&file, "num.partitions=1\n").unwrap();
        assert!(retention(&[], Some(&file)).is_empty());
    }

    #[test]
    fn failures_suggest_a_remedy() {
        let dir = tempfile::tempdir().unwrap();
        let open = |name: &str, listen: &str| {
            let (data, listen) = (Some(dir.path().join(name)), Some(listen.into()));
            let p = plan(&Serve { data, listen, ..args() }).unwrap();
            Broker::open_server(&p.data, &p.properties)
        };
        let _owner = open("locked", "127.0.0.1:0").unwrap();
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let taken = listener.local_addr().unwrap().to_string();
        std::fs::write(dir.path().join("file"), "x").unwrap();
        for (name, listen, place, advice) in [
            ("free", &*taken, &*taken, "choose another port"),
            ("locked", "127.0.0.1:0", "/locked", "choose another directory"),
            ("file", "127.0.0.1:0", "/file", "that you may write with --data"),
        ] {
            let text = explain(&open(name, listen).expect_err(name)).to_string();
            assert!(text.contains(place) && text.contains(advice), "{text}");
        }
        for (kind, advice) in
            [(ErrorKind::PermissionDenied, "may write"), (ErrorKind::StorageFull, "Make room")]
        {
            let e = wellhead::Error::invalid_arg("failed").with_cause(Cause::DirectoryIo(kind));
            assert!(explain(&e).to_string().contains(advice), "{kind}");
        }
        let unrelated = "No such configuration property: \"clock.block.bytes\"";
        let text = explain(&wellhead::Error::invalid_arg(unrelated)).to_string();
        assert_eq!(text, format!("{unrelated}."));
    }
}
