//! `wellhead cluster` and its subcommands.

mod finalize;
mod leave;
mod plan;
pub mod reassignment;
mod recover;
mod status;
mod token;

use crate::args::{Cluster as Asked, OwnerArgs};
use crate::connect::Cluster;
use crate::fail::{CommandResult, Result};
use crate::global::Global;
use crate::output::Out;
use crate::owner::connect_as_owner;
use std::path::PathBuf;
use wellhead::Admin;

pub fn run(global: &Global, command: Asked) -> CommandResult {
    let mut out = Out::stdout(global.json);
    match command {
        Asked::Token(args) => token::run(&mut out, args)?,
        Asked::Ca { data } => {
            let path = data.join("tls-authority.pem");
            let pem = std::fs::read_to_string(&path).map_err(|e| {
                crate::fail::Failure::new(format!("{} cannot be read: {e}", path.display()))
                    .hint("A node writes it when it starts with --tls and no keystore of its own.")
            })?;
            if out.json {
                out.value(&serde_json::json!({ "certificate": pem }))?;
            } else {
                pem.lines().try_for_each(|line| out.line(line))?;
            }
        }
        Asked::NewCa { dir } => {
            wellhead::Broker::new_cluster_ca(&dir)?;
            crate::stderr::note(format!(
                "Wrote a new CA to {}. See docs/guides/tls.md.",
                dir.display()
            ));
        }
        Asked::Recover(args) => recover::run(&mut out, args)?,
        Asked::Restore(args) => crate::restore::cluster(global, args)?,
        Asked::Verify(args) => crate::restore::verify(global, args)?,
        Asked::Claim(args) => crate::restore::claim(global, args)?,
        Asked::Status { data } => {
            let (cluster, admin) = connect(global, data)?;
            status::run(&cluster, &admin, &mut out)?;
        }
        Asked::Finalize { data } => {
            let (cluster, admin) = connect(global, data)?;
            finalize::run(&cluster, &admin, &mut out)?;
        }
        Asked::Rebalance { execute } => {
            let cluster = Cluster::new(global);
            reassignment::rebalance(&cluster, &cluster.admin()?, &mut out, execute)?;
        }
        Asked::Leave { node, cancel, accept_data_loss } => {
            let cluster = Cluster::new(global);
            let leave = leave::Leave { cluster: &cluster, admin: &cluster.admin()?, node };
            if cancel { leave.cancel(&mut out) } else { leave.run(&mut out, accept_data_loss) }?;
        }
    }
    out.flush()
}

/// Connects as the owner of the data directory, if one is given.
fn connect(global: &Global, data: Option<PathBuf>) -> Result<(Cluster, Admin)> {
    if data.is_some() {
        return connect_as_owner(global, &OwnerArgs { data });
    }
    let cluster = Cluster::new(global);
    cluster.admin().map(|admin| (cluster, admin))
}
