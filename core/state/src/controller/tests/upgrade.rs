//! When `wellhead.version` rises, and which releases may join.

use super::recovery::{kafka_levels, start, start_with};
use super::*;
use crate::image::{FeatureRange, GroupProtocol, levels_under_kafka};

fn finalize(c: &mut Cluster) -> Result<(), Code> {
    let update =
        FeatureUpdate { name: "wellhead.version".into(), level: 6, upgrade: UpgradeType::Upgrade };
    c.run(|_, _, image| image.update_features(&[update], false)).map_err(|e| e.code)
}

/// What a release with this newest level registers. Release 0.2 has none.
fn older_levels(level: i16) -> Vec<FeatureRange> {
    let mut older = levels();
    older.iter_mut().filter(|l| l.feature == "wellhead.version").for_each(|l| l.max = level);
    older.retain(|l| l.max > 0);
    older
}

/// Three unfenced nodes, as a release with this level has left them when it was killed.
pub(super) fn left_by(level: i16) -> Cluster {
    left_with(3, level)
}

fn left_with(nodes: i32, level: i16) -> Cluster {
    let mut c = Cluster::of(nodes);
    let older = |b: &Broker| Record::Broker(Broker { features: older_levels(level), ..b.clone() });
    let mut records: Vec<_> = c.image.nodes().map(older).collect();
    records.extend((level > 0).then(|| Record::Feature { name: "wellhead.version".into(), level }));
    c.run(|_, _, _| Decision { records, response: () });
    c
}

#[test]
fn the_level_rises_once_no_older_node_can_be_running() {
    for level in [0, 3, 4] {
        let mut c = left_by(level);
        assert!(c.image.nodes().all(Broker::is_older_release));
        (1..=2).for_each(|id| start(&mut c, id));
        c.run(Controller::on_time);
        assert_eq!(c.image.feature_level(), level);

        c.die(3);
        assert_eq!(c.image.feature_level(), 6);
        assert!(c.beat(3, false).fenced, "a node that was only cut off stays out");
        start(&mut c, 3);
        assert!(c.image.active(3) && !c.image.awaits_finalization());
    }
}

#[test]
fn a_release_before_0_5_cannot_register() {
    for level in [0, 3, 4] {
        for mut c in [Cluster::of(0), left_by(level)] {
            let registered = start_with(&mut c, 2, -1, older_levels(level));
            assert_eq!(registered, Err(Code::UNSUPPORTED_VERSION));
        }
    }
}

#[test]
fn a_cluster_of_release_0_5_that_was_never_finalized_gets_its_level() {
    let mut c = left_by(4);
    let current = |b: &Broker| Record::Broker(Broker { features: levels(), ..b.clone() });
    let records = c.image.nodes().map(current).collect();
    c.run(|_, _, _| Decision { records, response: () });
    assert!(c.image.awaits_finalization());
    c.run(Controller::on_time);
    assert_eq!(c.image.feature_level(), 5);
}

#[test]
fn sql_waits_until_an_upgrade_from_0_5_is_finalized() {
    let mut c = left_by(5);
    for id in 1..=3 {
        assert_eq!(finalize(&mut c), Err(Code::INVALID_UPDATE_VERSION));
        start(&mut c, id);
        let refused = c.image.check_sql_enabled().unwrap_err();
        assert!(refused.message().contains("wellhead cluster finalize"), "{refused}");
    }
    assert_eq!((c.image.feature_level(), finalize(&mut c)), (5, Ok(())));
    assert_eq!(c.image.check_sql_enabled(), Ok(()));
}

#[test]
fn the_only_member_of_a_cluster_takes_the_newest_level_when_it_starts() {
    let mut c = left_with(1, 5);
    start(&mut c, 1);
    assert_eq!((c.image.feature_level(), c.image.check_sql_enabled()), (6, Ok(())));
}

#[test]
fn a_standalone_node_has_all_features_and_stores_no_level() {
    let mut c = Cluster::of(0);
    assert_eq!((finalize(&mut c), c.image.effective_feature_level()), (Ok(()), 6));
    assert_eq!(c.image.check_sql_enabled(), Ok(()));
    assert!(c.image.transactions_enabled() && c.image.check_catalog_supported().is_ok());
    assert!(c.image.check_group_protocol(GroupProtocol::Share).is_ok());
    assert_eq!(c.image.feature_level(), 0);
    start(&mut c, 1);
    assert_eq!(c.image.feature_level(), 6);
}

#[test]
fn a_takeover_from_kafka_keeps_the_features_enabled() {
    for removes_broker in [false, true] {
        let (mut c, mut kafka) = (Cluster::of(3), kafka_levels());
        start_with(&mut c, 3, -1, kafka.clone()).unwrap();
        start_with(&mut c, 1, -1, levels_under_kafka()).unwrap();
        assert!(c.image.node(1).unwrap().is_wellhead() && !c.image.node(3).unwrap().is_wellhead());
        (1..=2).for_each(|id| start(&mut c, id));
        assert_eq!((c.image.feature_level(), c.image.transactions_enabled()), (0, true));
        if removes_broker {
            c.die(3);
            c.run(|c, _, image| c.remove(image, 3)).unwrap();
        } else {
            kafka.push(FeatureRange::apache_kafka_marker());
            start_with(&mut c, 3, -1, kafka).unwrap();
        }
        assert_eq!((c.image.feature_level(), finalize(&mut c)), (6, Ok(())));
    }
}
