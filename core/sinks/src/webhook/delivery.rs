//! Encodes rows as the bodies of requests, and classifies the responses.

use super::backoff::Backoff;
use crate::bugs::{self, Bug};
use crate::history::History;
use crate::relation::Column;
use crate::rows::{RowMetadata, Rows};
use crate::target::{Appended, Checkpoint, Target};
use std::fmt::Write;
use wellhead_base::{Code, Error, Result, fnv};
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
    fn encode(&self, rows: &Rows, at: &Checkpoint) -> (String, Vec<u8>) {
        assert!(self.is_batch || rows.metadata.len() == 1, "the task polls one request's rows");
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
                write_json_text(&id(rows, &rows.metadata[row..=row], at), &mut body);
            }
            body.push(b'}');
        }
        body.extend(self.is_batch.then_some(b']'));
        (id(rows, &rows.metadata, at), body)
    }
}

/// The id of one or more of the records.
///
/// After a restore, new records take the offsets of lost ones, so their ids end with a hash. The
/// leader epoch alone would not do, because two restores of one backup continue with the same one.
fn id(rows: &Rows, records: &[RowMetadata], at: &Checkpoint) -> String {
    let mut id = format!("{}_{}_{}", at.topic_id, rows.partition, records[0].offset);
    if let [_, .., last] = records {
        let _ = write!(id, "_{}", last.offset);
    }

    let unread = History::default();
    let history = at.histories.get(&rows.partition).unwrap_or(&unread);
    if history.may_reuse_offsets(rows.leader_epoch) && !bugs::on(Bug::IdsReused) {
        let hashes: Vec<_> = records.iter().map(|record| record.hash.to_be_bytes()).collect();
        let _ = write!(id, "-{:016x}", fnv::hash(&[hashes.as_flattened()]));
    }
    id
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

    fn append(&mut self, rows: &Rows, at: &Checkpoint) -> Result<Appended> {
        let (id, body) = self.format.encode(rows, at);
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::relation::Relation;
    use crate::rows::RowDecoder;
    use wellhead_expr::Type;
    use wellhead_formats::format::{Format, SourceSchema};

    /// Records from offset 7 on.
    fn rows(leader_epoch: i32, values: &[&str]) -> Rows {
        let relation = Relation::from(SourceSchema {
            topic: "t".into(),
            is_stream: true,
            key: Vec::new(),
            key_format: Format::Text,
            fields: vec![Field::new("v", Type::String)],
            format: Format::Text,
            time: None,
            defaults: Vec::new(),
        });
        let mut decoder = RowDecoder::new(&relation).unwrap();
        decoder.hashes_records = true;

        let offsets: Vec<_> = (7..).take(values.len()).collect();
        let values: Vec<_> = values.iter().map(|value| Some(value.as_bytes())).collect();
        decoder.decode(0, leader_epoch, &offsets, &offsets, &values, &values).unwrap()
    }

    /// `history` is as a checkpoint stores it.
    fn id_after(history: &str, rows: &Rows) -> String {
        let histories = [(0, serde_json::from_str(history).unwrap())].into();
        id(rows, &rows.metadata, &Checkpoint { topic_id: "T".into(), histories, ..<_>::default() })
    }

    fn history(leader_epochs: &[i32]) -> String {
        let mut history = History::default();
        leader_epochs.iter().for_each(|epoch| history.record(&rows(*epoch, &["earlier"])));
        serde_json::to_string(&history).unwrap()
    }

    #[test]
    fn an_id_has_no_hash_without_a_restore() {
        assert_eq!(id_after(&history(&[]), &rows(0, &["a"])), "T_0_7");
        assert_eq!(id_after(&history(&[0]), &rows(3, &["a", "b"])), "T_0_7_8");
        assert_eq!(id_after(&history(&[6_000, 12_000]), &rows(12_001, &["a"])), "T_0_7");

        let of_release_4 = r#"{"epochs": [[10000, 7]], "samples": [], "last": [6, 1]}"#;
        assert_eq!(id_after(of_release_4, &rows(10_000, &["a"])), "T_0_7");
    }

    #[test]
    fn a_record_after_a_restore_has_one_id_of_its_own() {
        let record = rows(10_002, &["a"]);
        for read in [&[][..], &[2], &[2, 10_002], &[2, 10_005], &[2, 10_002, 20_002]] {
            assert_eq!(id_after(&history(read), &record), "T_0_7-6621f4a7dc2b5a72", "{read:?}");
        }
        assert_eq!(id_after(&history(&[2, 10_002]), &rows(2, &["a"])), "T_0_7", "a replay");

        let id = |epoch, values| id_after(&history(&[2]), &rows(epoch, values));
        assert_ne!(id(10_002, &["a"]), id(20_002, &["a"]), "a second restore");
        assert_ne!(id(10_002, &["a"]), id(10_002, &["b"]), "the same backup again");
        assert_ne!(id(10_002, &["a", "b", "c"]), id(10_002, &["a", "x", "c"]));
    }
}
