//! Config and DescribeCluster calls. A broker's own configs go to that broker, all others to any
//! broker.

use super::call::{AdminCall, all_failed, concurrently, match_results, outcome, weighted_chunks};
use super::{
    ClusterDescription, ConfigChange, ConfigEntry, ConfigResource, ConfigSynonym, ResourceType,
};
use crate::cluster::{Target, may_be_stale};
use crate::types::BrokerMetadata;
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::limits::METADATA_RECORDS_PER_REQUEST_MAX;
use wellhead_base::{Code, Error, Result};
use wellhead_wire::Request;
use wellhead_wire::messages::describe_configs_request::DescribeConfigsResource;
use wellhead_wire::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult,
};
use wellhead_wire::messages::{
    AlterConfigsRequest, DescribeClusterRequest, DescribeConfigsRequest,
    IncrementalAlterConfigsRequest,
};
use wellhead_wire::messages::{
    alter_configs_request as replace, incremental_alter_configs_request as change,
};

/// Kafka's `ConfigSource` ids.
pub(super) const SOURCE_TOPIC: i8 = 1;
const SOURCE_BROKER_FILE: i8 = 4;
const SOURCE_DEFAULT: i8 = 5;
/// Resources per DescribeConfigs request. The response then has tens of megabytes.
const DESCRIBED_MAX: usize = 2_000;
/// The first DescribeConfigs version with sources and synonyms.
const WITH_SYNONYMS: i16 = 1;
/// The first DescribeConfigs version with documentation.
const DOCUMENTED: i16 = 3;
/// DescribeCluster's endpoint type for brokers.
const BROKERS: i8 = 1;

type ResourceResults<T> = Vec<((i8, String), Result<T>)>;

/// The broker that must handle a resource, or None for any.
fn node_of(r: &ConfigResource) -> Result<Option<i32>> {
    match r.kind {
        // An empty name means the cluster-wide broker defaults.
        ResourceType::Broker if r.name.is_empty() => Ok(None),
        ResourceType::Broker | ResourceType::BrokerLogger => match r.name.parse() {
            Ok(id) => Ok(Some(id)),
            Err(_) => Err(Error::invalid_arg(format!("\"{}\" is not a broker id", r.name))),
        },
        ResourceType::Unknown => {
            Err(Error::invalid_arg(format!("\"{}\": a resource needs a type", r.name)))
        }
        _ => Ok(None),
    }
}

/// One attempt for the pending items, with one request per broker.
async fn request_by_node<R, T, M>(
    call: AdminCall,
    resources: Arc<[ConfigResource]>,
    pending: Vec<usize>,
    (max, weight): (usize, impl Fn(usize) -> usize),
    make: M,
    read: fn(R::Response) -> ResourceResults<T>,
) -> Result<Vec<(usize, Result<T>)>>
where
    R: Request,
    T: Send + 'static,
    M: Fn(i16, &[usize]) -> R + Clone + Send + Sync + 'static,
{
    let mut rows = Vec::new();
    let mut by_node: BTreeMap<Option<i32>, Vec<usize>> = BTreeMap::new();
    for i in pending {
        match node_of(&resources[i]) {
            Ok(node) => by_node.entry(node).or_default().push(i),
            Err(e) => rows.push((i, Err(e))),
        }
    }

    if by_node.keys().any(Option::is_some) {
        call.refresh_metadata(&[]).await?;
    }
    let requests: Vec<_> = by_node
        .into_iter()
        .flat_map(|(node, items)| {
            weighted_chunks(&items, max, &weight).into_iter().map(move |p| (node, p))
        })
        .collect();

    let requests = requests.into_iter().map(|(node, items)| {
        let (call, resources, make) = (call.clone(), resources.clone(), make.clone());
        async move {
            match call
                .request(node.map_or(Target::Any, Target::Node), |version| make(version, &items))
                .await
            {
                Ok(r) => match_results(
                    &items,
                    |i| (resources[i].kind as i8, resources[i].name.clone()),
                    read(r),
                ),
                Err(e) => all_failed(&items, &e),
            }
        }
    });

    rows.extend(concurrently(requests).await);
    Ok(rows)
}

fn named<T>(
    resources: &[ConfigResource],
    outcomes: Vec<Result<T>>,
) -> Vec<(ConfigResource, Result<T>)> {
    resources.iter().cloned().zip(outcomes).collect()
}

/// `of`: the resource's type.
fn entry(c: DescribeConfigsResourceResult, of: i8) -> ConfigEntry {
    // Before Kafka 1.1 there is only `is_default`, and each resource type has one other source.
    let source = match c.config_source {
        -1 if c.is_default => SOURCE_DEFAULT,
        -1 if of == ResourceType::Topic as i8 => SOURCE_TOPIC,
        -1 if of == ResourceType::Broker as i8 => SOURCE_BROKER_FILE,
        response => response,
    };
    ConfigEntry {
        name: c.name,
        value: c.value.filter(|_| !c.is_sensitive),
        read_only: c.read_only,
        is_default: source == SOURCE_DEFAULT,
        sensitive: c.is_sensitive,
        source,
        synonyms: c
            .synonyms
            .into_iter()
            .map(|s| ConfigSynonym { name: s.name, value: s.value, source: s.source })
            .collect(),
        kind: c.config_type,
        documentation: c.documentation,
    }
}

pub(super) async fn describe(
    mut call: AdminCall,
    resources: Arc<[ConfigResource]>,
    only: Option<Vec<&'static str>>,
) -> Result<Vec<(ConfigResource, Result<Vec<ConfigEntry>>)>> {
    let response = call
        .retry_items(resources.len(), |call, pending| {
            let (all, only) = (resources.clone(), only.clone());
            let make = move |version, items: &[usize]| DescribeConfigsRequest {
                resources: items
                    .iter()
                    .map(|&i| DescribeConfigsResource {
                        resource_type: all[i].kind as i8,
                        resource_name: all[i].name.clone(),
                        configuration_keys: only.as_deref().map(|n| super::owned(n).to_vec()),
                    })
                    .collect(),
                include_synonyms: version >= WITH_SYNONYMS,
                include_documentation: version >= DOCUMENTED && only.is_none(),
            };
            // Each resource returns hundreds of settings.
            request_by_node(call, resources.clone(), pending, (DESCRIBED_MAX, |_| 1), make, |r| {
                let row = |r: DescribeConfigsResult| {
                    let entries =
                        |()| r.configs.into_iter().map(|c| entry(c, r.resource_type)).collect();
                    (
                        (r.resource_type, r.resource_name),
                        outcome(r.error_code, r.error_message).map(entries),
                    )
                };
                r.results.into_iter().map(row).collect()
            })
        })
        .await?;
    Ok(named(&resources, response))
}

pub(super) async fn alter(
    mut call: AdminCall,
    resources: Vec<ConfigResource>,
    values: Vec<Vec<(String, Option<String>)>>,
    validate_only: bool,
) -> Result<Vec<(ConfigResource, Result<()>)>> {
    let (resources, values): (Arc<[_]>, Arc<[_]>) = (resources.into(), values.into());
    let done = call
        .retry_items(resources.len(), |call, pending| {
            let (all, values, counts) = (resources.clone(), values.clone(), values.clone());
            let make = move |_, items: &[usize]| AlterConfigsRequest {
                resources: items
                    .iter()
                    .map(|&i| replace::AlterConfigsResource {
                        resource_type: all[i].kind as i8,
                        resource_name: all[i].name.clone(),
                        configs: values[i]
                            .iter()
                            .map(|(name, value)| replace::AlterableConfig {
                                name: name.clone(),
                                value: value.clone(),
                            })
                            .collect(),
                    })
                    .collect(),
                validate_only,
            };

            // The controller writes a record for each.
            let records =
                (METADATA_RECORDS_PER_REQUEST_MAX, move |i: usize| counts[i].len().max(1));
            request_by_node(call, resources.clone(), pending, records, make, |r| {
                r.responses
                    .into_iter()
                    .map(|r| {
                        ((r.resource_type, r.resource_name), outcome(r.error_code, r.error_message))
                    })
                    .collect()
            })
        })
        .await?;

    Ok(named(&resources, done))
}

pub(super) async fn alter_incrementally(
    mut call: AdminCall,
    resources: Vec<ConfigResource>,
    changes: Vec<Vec<ConfigChange>>,
    validate_only: bool,
) -> Result<Vec<(ConfigResource, Result<()>)>> {
    let (resources, changes): (Arc<[_]>, Arc<[_]>) = (resources.into(), changes.into());
    let done = call
        .retry_items(resources.len(), |call, pending| {
            let (all, changes, counts) = (resources.clone(), changes.clone(), changes.clone());
            let config = |c: &ConfigChange| change::AlterableConfig {
                name: c.name.clone(),
                config_operation: c.op as i8,
                value: c.value.clone(),
            };
            let make = move |_, items: &[usize]| IncrementalAlterConfigsRequest {
                resources: items
                    .iter()
                    .map(|&i| change::AlterConfigsResource {
                        resource_type: all[i].kind as i8,
                        resource_name: all[i].name.clone(),
                        configs: changes[i].iter().map(config).collect(),
                    })
                    .collect(),
                validate_only,
            };

            // The controller writes a record for each.
            let records =
                (METADATA_RECORDS_PER_REQUEST_MAX, move |i: usize| counts[i].len().max(1));
            request_by_node(call, resources.clone(), pending, records, make, |r| {
                r.responses
                    .into_iter()
                    .map(|r| {
                        ((r.resource_type, r.resource_name), outcome(r.error_code, r.error_message))
                    })
                    .collect()
            })
        })
        .await?;

    Ok(named(&resources, done))
}

pub(super) async fn describe_cluster(mut call: AdminCall) -> Result<ClusterDescription> {
    call.retry(|call| async move {
        let request = |_| DescribeClusterRequest {
            include_cluster_authorized_operations: true,
            endpoint_type: BROKERS,
            ..Default::default()
        };

        match call.request(Target::Any, request).await {
            Ok(r) => {
                outcome(r.error_code, r.error_message)?;
                let brokers = r.brokers.into_iter().map(|b| BrokerMetadata {
                    id: b.broker_id,
                    host: b.host,
                    port: b.port,
                    rack: b.rack,
                });

                let mut brokers: Vec<_> = brokers.collect();
                let mut controller_id = r.controller_id;
                if may_be_stale(controller_id, brokers.len()) {
                    let m = call.refresh_metadata(&[]).await?;
                    (controller_id, brokers) = (m.controller_id, m.brokers);
                }
                brokers.sort_by_key(|b| b.id);
                Ok(ClusterDescription {
                    cluster_id: r.cluster_id,
                    controller_id,
                    brokers,
                    authorized_operations: r.cluster_authorized_operations,
                })
            }

            // Older brokers lack DescribeCluster. Metadata has all but the authorized operations.
            Err(e) if e.code == Code::UNSUPPORTED_FEATURE => {
                let m = call.refresh_metadata(&[]).await?;
                Ok(ClusterDescription {
                    cluster_id: m.cluster_id.unwrap_or_default(),
                    controller_id: m.controller_id,
                    brokers: m.brokers,
                    authorized_operations: i32::MIN,
                })
            }
            Err(e) => Err(e),
        }
    })
    .await
}
