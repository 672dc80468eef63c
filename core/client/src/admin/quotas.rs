//! Admin calls for client quotas (KIP-546).

use super::Admin;
use super::call::{AdminCall, outcome};
use crate::cluster::Target;
use std::time::Duration;
use wellhead_base::Result;
use wellhead_wire::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use wellhead_wire::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};

/// One quota of one entity.
#[derive(Clone, Debug, PartialEq)]
pub struct Quota {
    /// `user`, `client-id` or `ip`, each with a name, or None for the default entity.
    pub entity: Vec<(String, Option<String>)>,
    /// `producer_byte_rate`, `consumer_byte_rate`, `request_percentage` or
    /// `controller_mutation_rate`; for an `ip`, `connection_creation_rate`.
    pub key: String,
    /// None removes it.
    pub value: Option<f64>,
}

impl Admin {
    /// Lists all quotas.
    pub fn describe_quotas(&self, timeout: Duration) -> Result<Vec<Quota>> {
        self.run("describing quotas", timeout, describe)
    }
    /// Sets or removes quotas. Results are in request order.
    pub fn alter_quotas(&self, quotas: &[Quota], timeout: Duration) -> Result<Vec<Result<()>>> {
        let quotas = quotas.to_vec();
        self.run("altering quotas", timeout, |call| alter(call, quotas))
    }
}

async fn describe(mut call: AdminCall) -> Result<Vec<Quota>> {
    call.retry(|call| async move {
        let r = call.request(Target::Any, |_| DescribeClientQuotasRequest::default()).await?;
        outcome(r.error_code, r.error_message)?;
        let of = |e: wellhead_wire::messages::describe_client_quotas_response::EntryData| {
            let entity: Vec<_> =
                e.entity.into_iter().map(|p| (p.entity_type, p.entity_name)).collect();
            e.values.into_iter().map(move |v| Quota {
                entity: entity.clone(),
                key: v.key,
                value: Some(v.value),
            })
        };
        Ok(r.entries.unwrap_or_default().into_iter().flat_map(of).collect())
    })
    .await
}

async fn alter(mut call: AdminCall, quotas: Vec<Quota>) -> Result<Vec<Result<()>>> {
    call.retry(|call| {
        let entry = |q: &Quota| EntryData {
            entity: q
                .entity
                .iter()
                .map(|(kind, name)| EntityData {
                    entity_type: kind.clone(),
                    entity_name: name.clone(),
                })
                .collect(),
            ops: vec![OpData {
                key: q.key.clone(),
                value: q.value.unwrap_or_default(),
                remove: q.value.is_none(),
            }],
        };
        let entries = quotas.iter().map(entry).collect();
        async move {
            call.ensure_brokers().await?;
            let r = call
                .request(Target::Controller, |_| AlterClientQuotasRequest {
                    entries,
                    validate_only: false,
                })
                .await?;
            Ok(r.entries.into_iter().map(|e| outcome(e.error_code, e.error_message)).collect())
        }
    })
    .await
}
