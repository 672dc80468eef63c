//! A pool of idempotent producers (KIP-98). Each append has one to itself, so a rejected append
//! leaves no gap in the sequence of another.

use super::routing::{Call, Leader};
use crate::cluster::{BrokerConnection, check_response};
use parking_lot::Mutex;
use std::sync::{Arc, Weak};
use wellhead_base::Result;
use wellhead_wire::messages::InitProducerIdRequest;

/// The idle producers. There is at most one per concurrent append.
#[derive(Default)]
pub(super) struct ProducerPool(Mutex<Vec<IdempotentProducer>>);

pub(super) struct IdempotentProducer {
    id: i64,
    epoch: i16,
    next_sequences: foldhash::HashMap<i32, i32>,
    /// The id is retired when this closes. A cluster that restarts from a backup issues its ids
    /// again, and would acknowledge our batch as a duplicate of another client's.
    issuer: Weak<BrokerConnection>,
}

impl ProducerPool {
    pub async fn acquire(&self, call: &Call, leader: &Leader) -> Result<IdempotentProducer> {
        if let Some(producer) = self.pop() {
            return Ok(producer);
        }
        let request = InitProducerIdRequest {
            transactional_id: None,
            transaction_timeout_ms: i32::MAX,
            ..Default::default()
        };
        let version = leader.connection.versions.newest::<InitProducerIdRequest>(i16::MAX)?;
        let response = call.request(leader, version, &request).await?;
        check_response(response.error_code, None)?;
        Ok(IdempotentProducer {
            id: response.producer_id,
            epoch: response.producer_epoch,
            next_sequences: foldhash::HashMap::default(),
            issuer: Arc::downgrade(&leader.connection),
        })
    }

    /// The outcome of the producer's last batch must be known.
    pub fn release(&self, producer: IdempotentProducer) {
        self.0.lock().push(producer);
    }

    pub fn clear(&self) {
        self.0.lock().clear();
    }

    fn pop(&self) -> Option<IdempotentProducer> {
        let mut idle = self.0.lock();
        std::iter::from_fn(|| idle.pop())
            .find(|producer| producer.issuer.upgrade().is_some_and(|c| !c.conn.is_closed()))
    }
}

impl IdempotentProducer {
    pub fn assign_sequence(&self, batch: &mut [u8], partition: i32) {
        let sequence = self.next_sequences.get(&partition).copied().unwrap_or(0);
        wellhead_record::set_producer(batch, self.id, self.epoch, sequence);
    }

    pub fn advance(&mut self, partition: i32, records: i32) {
        let sequence = self.next_sequences.entry(partition).or_default();
        *sequence = sequence.wrapping_add(records) & i32::MAX;
    }
}
