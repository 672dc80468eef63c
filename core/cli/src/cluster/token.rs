//! `wellhead cluster token`: the secret with which nodes join a cluster.

use crate::args::token::Token;
use crate::connect::DATA;
use crate::fail::Done;
use crate::output::Out;
use crate::tell::note;
use serde_json::json;
use std::path::PathBuf;
use wellhead::Broker;

pub fn run(out: &mut Out, Token { data }: Token) -> Done {
    let data = data.unwrap_or_else(|| PathBuf::from(DATA));
    let token = Broker::cluster_token(&data)?;
    note(
        "Whoever has this token can join the cluster and read everything in it. On the \
                 other machine:",
    );
    note("  WELLHEAD_TOKEN=... wellhead serve --listen HOST:9092 --join THIS-HOST:9092");
    if out.json { out.value(&json!({ "token": token })) } else { out.line(&token) }
}
