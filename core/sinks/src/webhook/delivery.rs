//! Encodes rows as the bodies of requests, and classifies the responses.

use super::backoff::Backoff;
use crate::bugs::{self, Bug};
use crate::relation::Column;
use crate::rows::Rows;
use crate::target::{Appended, Checkpoint, Target};
use wellhead_base::{Code, Error, Result};
use wellhead_expr::Field;
use wellhead_formats::format::{write_json, write_json_text};

pub trait Endpoint {
    fn post(&mut self, id: &str, body: Vec<u8>) -> Result<Response>;
}

pub struct Response {
    pub status: u16,
    pub retry_after_ms: i64,
}

pub trait CheckpointStore {
    fn load(&mut self) -> Result<Option<Checkpoint>>;
    /// Fails if another instance has stored a checkpoint since this one loaded or stored its own.
    fn store(&mut self, next: &Checkpoint) -> Result<()>;
}

#[derive(Clone)]
pub struct BodyFormat {
    fields: Vec<Field>,
    /// Whether the body is an array, in which each row has its id.
    is_batch: bool,
}

impl BodyFormat {
    pub fn new(columns: &[Column], is_batch: bool) -> Result<BodyFormat> {
        let is_reserved = |c: &&Column| c.name == "_deleted" || is_batch && c.name == "_id";
        if let Some(Column { name, .. }) = columns.iter().find(is_reserved) {
            return Err(Error::invalid_arg(format!(
                "a webhook sink adds the field {name}: rename the source's column in a query"
            )));
        }
        let fields = columns.iter().map(|c| Field::new(&c.name, c.ty.physical())).collect();
        Ok(BodyFormat { fields, is_batch })
    }

    /// Returns the request's id and body. Requests with equal ids span the same offsets.
    fn encode(&self, rows: &Rows, topic_id: &str) -> (String, Vec<u8>) {
        assert!(self.is_batch || rows.metadata.len() == 1, "the task polls one request's rows");
        let id = |offset| format!("{topic_id}_{}_{offset}", rows.partition);
        let mut body = Vec::new();
        for (row, record) in rows.metadata.iter().enumerate() {
            body.extend(self.is_batch.then_some(if row == 0 { b'[' } else { b',' }));
            for (n, (field, column)) in self.fields.iter().zip(&rows.columns).enumerate() {
                body.push(if n == 0 { b'{' } else { b',' });
                write_json_text(&field.name, &mut body);
                body.push(b':');
                write_json(&field.ty, column, row, &mut body);
            }
            if record.is_tombstone {
                body.extend_from_slice(br#","_deleted":true"#);
            }
            if self.is_batch {
                body.extend_from_slice(br#","_id":"#);
                write_json_text(&id(record.offset), &mut body);
            }
            body.push(b'}');
        }
        body.extend(self.is_batch.then_some(b']'));
        match &rows.metadata[..] {
            [first, .., last] => (format!("{}_{}", id(first.offset), last.offset), body),
            one => (id(one[0].offset), body),
        }
    }
}

pub struct WebhookTarget {
    endpoint: Box<dyn Endpoint>,
    checkpoints: Box<dyn CheckpointStore>,
    format: BodyFormat,
    backoff: Backoff,
    retry_delay_ms: Option<i64>,
}

impl WebhookTarget {
    pub fn new(
        endpoint: Box<dyn Endpoint>,
        checkpoints: Box<dyn CheckpointStore>,
        format: BodyFormat,
        backoff: Backoff,
    ) -> WebhookTarget {
        WebhookTarget { endpoint, checkpoints, format, backoff, retry_delay_ms: None }
    }
}

impl Target for WebhookTarget {
    fn load(&mut self) -> Result<Option<Checkpoint>> {
        self.checkpoints.load()
    }

    fn append(&mut self, rows: &Rows, topic_id: &str) -> Result<Appended> {
        let (id, body) = self.format.encode(rows, topic_id);
        let response = self.endpoint.post(&id, body);
        let outcome = response.as_ref().map_err(Error::clone).and_then(|r| classify(r.status));
        match outcome {
            Ok(_) => self.backoff.reset(),
            Err(_) => {
                self.retry_delay_ms = Some(self.backoff.next_delay_ms(response.as_ref().ok()));
            }
        }
        outcome
    }

    fn buffered_bytes(&self) -> usize {
        0
    }

    fn commit(&mut self, next: &mut Checkpoint) -> Result<()> {
        self.checkpoints.store(next)
    }

    fn take_retry_delay_ms(&mut self) -> Option<i64> {
        self.retry_delay_ms.take()
    }
}

fn classify(status: u16) -> Result<Appended> {
    let reason = format!("the webhook responded with status {status}");
    let hint = match status {
        200..300 => return Ok(Appended::Accepted),
        400 | 413 | 422 => return Ok(Appended::Rejected(reason)),
        _ if bugs::on(Bug::OutageRejectsRows) => return Ok(Appended::Rejected(reason)),
        300..400 => "; a sink follows no redirect, so set the connection's url to its target",
        401 | 403 | 404 | 405 => "; check the connection's url, headers and secret",
        410 => "; it wants no more requests, so the sink sends none until you PAUSE and RESUME it",
        _ => "",
    };
    Err(Error::new(Code::TRANSPORT, reason + hint))
}
