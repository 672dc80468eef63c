//! `wellhead cluster token`: the secret with which nodes join a cluster.

use crate::args::token::Token;
use crate::connect::DEFAULT_DATA_DIR;
use crate::fail::CommandResult;
use crate::output::Out;
use crate::stderr::note;
use serde_json::json;
use std::path::PathBuf;
use wellhead::Broker;

pub fn run(out: &mut Out, Token { data, new, rotate, skip }: Token) -> CommandResult {
    let data = data.unwrap_or_else(|| PathBuf::from(DEFAULT_DATA_DIR));
    if rotate {
        let (token, nodes) = Broker::rotate_cluster_secret(&data, &skip)?;
        note(format!(
            "Rotated the secret on nodes {nodes:?}. Put the new token into the configuration of \
             every node; only skipped nodes need a restart."
        ));
        return if out.json {
            out.value(&json!({ "token": token, "nodes": nodes }))
        } else {
            out.line(&token)
        };
    }
    let (token, machines, seeds) = if new {
        (Broker::new_cluster_token()?, "every machine", "HOST1:9092,HOST2:9092,HOST3:9092")
    } else {
        (Broker::cluster_token(&data)?, "the other machine", "THIS-HOST:9092")
    };
    note(format!(
        "Keep this token secret: it grants cluster membership and access to all data. On \
         {machines}:"
    ));
    note(format!(
        "  WELLHEAD_TOKEN=... wellhead serve --listen HOST:9092 --tls --sasl --join {seeds}"
    ));
    note("All nodes need the same security flags: --tls --sasl, or --allow-unauthenticated.");
    if out.json { out.value(&json!({ "token": token })) } else { out.line(&token) }
}
