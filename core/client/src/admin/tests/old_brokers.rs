//! Tests version fallbacks down to Kafka 0.11.

use super::*;
use crate::cluster::BrokerApiVersions;

/// Key, oldest and newest version, as Kafka 0.11.0 answers ApiVersions; without what brokers ask of
/// each other.
const KAFKA_0_11: &[(i16, i16, i16)] = &[
    (0, 0, 3),
    (1, 0, 5),
    (2, 0, 2),
    (3, 0, 4),
    (8, 0, 3),
    (9, 0, 3),
    (10, 0, 1),
    (11, 0, 2),
    (12, 0, 1),
    (13, 0, 1),
    (14, 0, 1),
    (15, 0, 1),
    (16, 0, 1),
    (17, 0, 0),
    (18, 0, 1),
    (19, 0, 2),
    (20, 0, 1),
    (21, 0, 0),
    (22, 0, 0),
    (23, 0, 0),
    (24, 0, 0),
    (25, 0, 0),
    (26, 0, 0),
    (28, 0, 0),
    (29, 0, 0),
    (30, 0, 0),
    (31, 0, 0),
    (32, 0, 0),
    (33, 0, 0),
];

#[test]
fn a_version_of_each_api_of_kafka_0_11_is_known() {
    let api_keys = KAFKA_0_11
        .iter()
        .map(|&(api_key, min_version, max_version)| ApiVersion {
            api_key,
            min_version,
            max_version,
        })
        .collect();
    let versions = BrokerApiVersions::of(&ApiVersionsResponse { api_keys, ..Default::default() });
    for (key, _, newest) in KAFKA_0_11 {
        assert_eq!(versions.newest_of(*key, i16::MAX).as_ref(), Ok(newest), "API {key}");
    }
}

#[test]
fn configs_are_described_by_a_broker_that_reports_only_what_is_default() {
    let s = script::<DescribeConfigsRequest>(1, |_, _, _, r| {
        let row = |name: &str, is_default| DescribeConfigsResourceResult {
            name: name.into(),
            value: text("1"),
            is_default,
            ..Default::default()
        };
        let configs = vec![row("retention.ms", false), row("segment.ms", true)];
        let of = |r: &describe_configs_request::DescribeConfigsResource| DescribeConfigsResult {
            resource_type: r.resource_type,
            resource_name: r.resource_name.clone(),
            configs: configs.clone(),
            ..Default::default()
        };
        Some(DescribeConfigsResponse {
            results: r.resources.iter().map(of).collect(),
            ..Default::default()
        })
    });
    s.fleet.map.lock().only = KAFKA_0_11;
    let rows = s.admin.describe_configs(&[resource(ResourceType::Topic, "t")], LONG).unwrap();
    let configs: Vec<_> = rows[0]
        .1
        .as_ref()
        .unwrap()
        .iter()
        .map(|c| (c.name.as_str(), c.is_default, c.source))
        .collect();
    assert_eq!(configs, [("retention.ms", false, 1), ("segment.ms", true, 5)]);
}
