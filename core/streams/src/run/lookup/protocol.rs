//! The messages of a query between two processes. A request is JSON. A response is a type byte,
//! followed by an error or by the covered partitions and rows in the layout of state stores.

use crate::chunk::Chunk;
use crate::types::{Schema, Type};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};
use wellhead_streams_engine::keys::Keys;
use wellhead_streams_engine::state::rows::{
    self, Layout, Rows, put_bytes, put_len, take_bytes, take_len,
};
use wellhead_streams_plan::Checked;

pub const REQUEST_BYTES_MAX: usize = 1 << 20;
pub const RESPONSE_BYTES_MAX: usize = 256 << 20;

pub const PENDING: u8 = 0;
const UNAVAILABLE: u8 = 1;
const FAILED: u8 = 2;
const ROWS: u8 = 3;

/// Equal in processes for which a node number means the same table.
pub fn topology_id(plan: &Checked) -> u64 {
    let schemas: String = plan.nodes.iter().map(|n| n.schema.to_string()).collect();
    let nodes: Vec<String> = plan.of_plan.iter().map(usize::to_string).collect();
    let nodes = format!("[{}]", nodes.join(", "));
    wellhead_base::fnv::hash(&[plan.describe().as_bytes(), schemas.as_bytes(), nodes.as_bytes()])
}

#[derive(Serialize, Deserialize)]
pub struct Request {
    pub topology: u64,
    pub node: usize,
    pub keys: Keys,
    pub partitions: BTreeSet<i32>,
    /// The caller has called `catch_up`, so the owner must catch up too before it answers.
    pub catch_up: bool,
}

pub enum Response {
    /// A keepalive. Another response follows.
    Pending,
    /// The process runs another topology or has stopped.
    Unavailable,
    Failed(Error),
    /// The rows of these partitions.
    Rows(BTreeSet<i32>, Chunk),
}

fn types(schema: &Schema) -> Vec<Type> {
    schema.fields().iter().map(|field| field.ty.clone()).collect()
}

impl Response {
    pub fn encode(&self) -> Vec<u8> {
        let (partitions, chunk) = match self {
            Response::Pending => return vec![PENDING],
            Response::Unavailable => return vec![UNAVAILABLE],
            Response::Failed(e) => {
                return [&[FAILED], &e.code.0.to_be_bytes()[..], e.message().as_bytes()].concat();
            }
            Response::Rows(partitions, chunk) => (partitions, chunk),
        };
        let (mut out, mut encoded) = (vec![ROWS], Rows::default());
        put_len(&mut out, partitions.len());
        partitions.iter().for_each(|partition| put_len(&mut out, *partition as usize));
        rows::encode(
            &types(&chunk.schema),
            &chunk.columns,
            chunk.len(),
            Layout::Plain,
            &mut encoded,
        );
        for (row, time) in encoded.iter().zip(&chunk.times) {
            out.extend_from_slice(&time.to_be_bytes());
            put_bytes(&mut out, row);
            if out.len() > RESPONSE_BYTES_MAX {
                let text = format!(
                    "the rows from another process exceed {} MiB: query a smaller range",
                    RESPONSE_BYTES_MAX >> 20
                );
                return Response::Failed(Error::new(Code::MSG_SIZE_TOO_LARGE, text)).encode();
            }
        }
        out
    }

    pub fn decode(message: &[u8], schema: &Arc<Schema>) -> Result<Response> {
        let from = &mut match message {
            [PENDING] => return Ok(Response::Pending),
            [UNAVAILABLE] => return Ok(Response::Unavailable),
            [FAILED, high, low, text @ ..] => {
                let code = Code(i16::from_be_bytes([*high, *low]));
                return Ok(Response::Failed(Error::new(
                    code,
                    String::from_utf8_lossy(text).into_owned(),
                )));
            }
            [ROWS, rest @ ..] => rest,
            _ => return Err(rows::corrupt_row()),
        };
        let partitions =
            (0..take_len(from)?).map(|_| Ok(take_len(from)? as i32)).collect::<Result<_>>()?;
        let (mut times, mut encoded) = (Vec::new(), Vec::new());
        while !from.is_empty() {
            times.push(rows::take_u64(from)? as i64);
            encoded.push(Some(take_bytes(from)?));
        }
        let columns = rows::decode(&types(schema), encoded, Layout::Plain)?;
        Ok(Response::Rows(partitions, Chunk::new(schema.clone(), columns, times)))
    }
}
