//! When `wellhead.version` rises.

use super::recovery::{release_2_levels, start, start_with};
use super::*;
use crate::image::{
    FeatureRange, FeatureUpdate, GroupProtocol, TRANSACTIONS_TOPIC, UpgradeType, levels_under_kafka,
};

pub(super) fn finalize(c: &mut Cluster) -> Result<(), Code> {
    let update =
        FeatureUpdate { name: "wellhead.version".into(), level: 5, upgrade: UpgradeType::Upgrade };
    let result = c.run(|_, _, image| image.update_features(&[update], false));
    c.run(Controller::on_time);
    result.map_err(|e| e.code)
}

pub(super) fn release_3_levels() -> Vec<FeatureRange> {
    let mut release_3 = levels();
    release_3.iter_mut().filter(|l| l.feature == "wellhead.version").for_each(|l| l.max = 3);
    release_3
}

/// The level, and whether transactions, share groups and stored queries are enabled.
fn state(c: &mut Cluster) -> (i16, [bool; 3]) {
    c.run(Controller::on_time);
    let enabled = [
        c.image.transactions_enabled(),
        c.image.check_group_protocol(GroupProtocol::Share).is_ok(),
        c.image.check_catalog_supported().is_ok(),
    ];
    (c.image.effective_feature_level(), enabled)
}

#[test]
fn an_upgrade_can_be_rolled_back_until_it_is_finalized() {
    let mut c = Cluster::of(3);
    // Release 2 treats it as an ordinary topic.
    c.topic(TRANSACTIONS_TOPIC, &[1], &[]);
    (1..=4).for_each(|id| start(&mut c, id));
    assert_eq!(state(&mut c), (0, [false; 3]));
    assert!(c.image.awaits_finalization() && !c.image.uses_level_3_features());
    start_with(&mut c, 2, -1, release_2_levels()).unwrap();
    assert_eq!(finalize(&mut c), Err(Code::INVALID_UPDATE_VERSION));
    start(&mut c, 2);
    finalize(&mut c).unwrap();
    assert_eq!(state(&mut c), (5, [true; 3]));
    assert_eq!(start_with(&mut c, 2, -1, release_2_levels()), Err(Code::UNSUPPORTED_VERSION));
}

#[test]
fn standard_sql_waits_until_release_3_cannot_return() {
    let release_3 = release_3_levels();
    let mut c = Cluster::of(0);
    for id in 1..=3 {
        start_with(&mut c, id, -1, release_3.clone()).unwrap();
    }
    c.topic(TRANSACTIONS_TOPIC, &[1], &[]);
    (1..=3).for_each(|id| start(&mut c, id));
    assert_eq!((state(&mut c), c.image.standard_sql_enabled()), ((3, [true; 3]), false));
    start_with(&mut c, 2, -1, release_3.clone()).unwrap();
    start(&mut c, 2);
    finalize(&mut c).unwrap();
    assert!(c.image.standard_sql_enabled());
    assert_eq!(start_with(&mut c, 2, -1, release_3), Err(Code::UNSUPPORTED_VERSION));
}

#[test]
fn the_dialect_postgres_waits_until_release_4_cannot_return() {
    let mut release_4 = levels();
    release_4.iter_mut().filter(|l| l.feature == "wellhead.version").for_each(|l| l.max = 4);
    let mut c = Cluster::of(0);
    for id in 1..=3 {
        start_with(&mut c, id, -1, release_4.clone()).unwrap();
    }
    (1..=3).for_each(|id| start(&mut c, id));
    assert_eq!((state(&mut c), c.image.postgres_dialect_enabled()), ((4, [true; 3]), false));
    start_with(&mut c, 2, -1, release_4.clone()).unwrap();
    assert_eq!(finalize(&mut c), Err(Code::INVALID_UPDATE_VERSION));
    start(&mut c, 2);
    finalize(&mut c).unwrap();
    assert!(c.image.postgres_dialect_enabled());
    assert_eq!(start_with(&mut c, 2, -1, release_4), Err(Code::UNSUPPORTED_VERSION));
}

#[test]
fn a_single_node_rises_by_use_by_request_or_by_forming_a_cluster() {
    let events: [fn(&mut Cluster); 3] = [
        |c| c.topic(TRANSACTIONS_TOPIC, &[1], &[]),
        |c| finalize(c).unwrap(),
        |c| start(c, if c.image.is_standalone() { 1 } else { 2 }),
    ];
    let cases = events.into_iter().zip([3, 5, 5]);
    for (members, (event, level)) in cases.flat_map(|case| [(0, case), (1, case)]) {
        let mut c = Cluster::of(members);
        (1..=members).for_each(|id| start(&mut c, id));
        assert_eq!(state(&mut c), (0, [true; 3]));
        event(&mut c);
        assert_eq!(state(&mut c), (level, [true; 3]));
        assert!(c.image.standard_sql_enabled());
        assert_eq!(c.image.feature_level() == 0, c.image.is_standalone());
    }
}

#[test]
fn a_takeover_from_kafka_keeps_the_features_enabled() {
    for removes_broker in [false, true] {
        let (mut c, mut kafka) = (Cluster::of(3), levels_under_kafka());
        kafka.retain(|l| l.feature != "wellhead.version");
        start_with(&mut c, 3, -1, kafka.clone()).unwrap();
        (1..=2).for_each(|id| start(&mut c, id));
        assert_eq!((c.image.feature_level(), c.image.transactions_enabled()), (0, true));
        if removes_broker {
            c.die(3);
            c.run(|c, _, image| c.remove(image, 3)).unwrap();
        } else {
            kafka.push(FeatureRange::apache_kafka_marker());
            start_with(&mut c, 3, -1, kafka).unwrap();
        }
        assert_eq!((c.image.feature_level(), finalize(&mut c)), (5, Ok(())));
    }
}
