//! User, ACL and quota commands: Kafka's responses, and atomicity.

use super::tests::settings;
use super::*;
use wellhead_auth::acl::{Filter, Kind, Operation, Pattern, PatternFilter, Permission};
use wellhead_base::env::Rng;

fn replayed<R>(image: &mut MetadataImage, d: Decision<R>) -> R {
    d.records.iter().for_each(|r| image.replay(r).unwrap());
    d.response
}

#[test]
fn acls_are_created_once_and_deleted_by_filter() {
    let (mut image, mut rng) = (MetadataImage::new(settings()), Rng::seeded(1));
    let acl = |principal: &str, name: &str| Acl {
        kind: Kind::Topic,
        name: name.into(),
        pattern: Pattern::Literal,
        principal: principal.into(),
        host: "*".into(),
        operation: Operation::Read,
        permission: Permission::Allow,
    };
    let asked = vec![
        Ok(acl("User:ann", "a")),
        Ok(acl("User:ann", "a")),
        Ok(acl("ann", "a")),
        Ok(acl("User:ann", "")),
        Ok(acl("User:bob", "a")),
    ];
    let made = image.create_acls(asked, &mut rng);
    let codes = |r: Vec<Result<(), Error>>| {
        r.into_iter().map(|r| r.err().map_or(Code::NONE, |e| e.code)).collect::<Vec<_>>()
    };
    let (ok, bad) = (Code::NONE, Code::INVALID_REQUEST);
    assert_eq!(codes(replayed(&mut image, made)), [ok, ok, bad, bad, ok]);
    assert_eq!(image.acls().iter().count(), 2);
    let filter = |principal: Option<&str>| Filter {
        kind: None,
        name: None,
        patterns: PatternFilter::Any,
        principal: principal.map(str::to_owned),
        host: None,
        operation: None,
        permission: None,
    };
    let gone =
        image.delete_acls(&[filter(Some("User:ann")), filter(None), filter(Some("User:eve"))]);
    assert_eq!(
        replayed(&mut image, gone).unwrap().iter().map(Vec::len).collect::<Vec<_>>(),
        [1, 2, 0]
    );
    assert!(image.acls().is_empty());

    for (principal, count) in [("User:ann", 10_000), ("User:bob", 1)] {
        let asked = (0..count).map(|i| Ok(acl(principal, &i.to_string()))).collect();
        let made = image.create_acls(asked, &mut rng);
        replayed(&mut image, made);
    }
    let refused = image.delete_acls(&[filter(None)]);
    assert!(refused.records.is_empty());
    assert!(refused.response.unwrap_err().message().contains("10000 matching ACLs"));
    assert_eq!(image.delete_acls(&[filter(Some("User:ann"))]).records.len(), 10_000);
}

#[test]
fn a_user_is_changed_whole_or_not_at_all() {
    let mut image = MetadataImage::new(settings());
    let alter = |name: &str, mechanism: i8, iterations: Option<i32>| AlterUser {
        name: name.into(),
        mechanism,
        new: iterations.map(|iterations| NewPassword {
            salt: vec![1],
            salted: vec![2],
            iterations,
        }),
    };

    let d = image.alter_users(&[
        alter("ann", 1, Some(4096)),
        alter("ann", 2, Some(8192)),
        alter("bob", 1, Some(4096)),
        alter("bob", 2, Some(100)),
        alter("", 1, Some(4096)),
        alter("eve", 3, Some(4096)),
        alter("tom", 1, None),
        alter("sue", 1, Some(4096)),
        alter("sue", 1, None),
        alter("max", 1, Some(20_000)),
    ]);
    let outcomes = replayed(&mut image, d);

    let codes: Vec<(&str, i16)> = outcomes
        .iter()
        .map(|(n, r)| (n.as_str(), r.as_ref().err().map_or(0, |e| e.code.get())))
        .collect();
    let (unacceptable, unknown) =
        (Code::UNACCEPTABLE_CREDENTIAL.get(), Code::UNSUPPORTED_SASL_MECHANISM.get());
    let (missing, twice) = (Code::RESOURCE_NOT_FOUND.get(), Code::DUPLICATE_RESOURCE.get());
    let want = [
        ("ann", 0),
        ("bob", unacceptable),
        ("", unacceptable),
        ("eve", unknown),
        ("tom", missing),
        ("sue", twice),
        ("max", unacceptable),
    ];
    assert_eq!(codes, want);
    assert_eq!(
        image.users().map(|(n, all)| (n.to_owned(), all.count())).collect::<Vec<_>>(),
        [("ann".to_owned(), 2)]
    );

    let d = image.alter_users(&[alter("ann", 1, None), alter("ann", 2, None)]);
    assert!(replayed(&mut image, d)[0].1.is_ok() && image.users().next().is_none());
}

#[test]
fn acls_go_with_a_users_last_credential() {
    let (mut image, mut rng) = (MetadataImage::new(settings()), Rng::seeded(1));
    let alter = |name: &str, mechanism, is_set: bool| AlterUser {
        name: name.into(),
        mechanism,
        new: is_set.then(|| NewPassword { salt: vec![1], salted: vec![2], iterations: 4096 }),
    };
    for (user, count) in [("ann", 1), ("*", 1), ("bob", 10_000), ("bob", 1)] {
        let first = image.acls().iter().count();
        let acl = |i: usize| Acl {
            kind: Kind::Topic,
            name: i.to_string(),
            pattern: Pattern::Literal,
            principal: format!("User:{user}"),
            host: "*".into(),
            operation: Operation::Read,
            permission: Permission::Allow,
        };
        let made = image.create_acls((first..first + count).map(acl).map(Ok).collect(), &mut rng);
        replayed(&mut image, made);
    }
    let mut apply = |changes: &[AlterUser]| {
        let decision = image.alter_users(changes);
        let outcome = replayed(&mut image, decision).remove(0).1.map_err(|e| e.code);
        (outcome, image.acls().iter().count())
    };

    let users = [alter("ann", 1, true), alter("*", 1, true), alter("bob", 1, true)];
    assert_eq!(apply(&users), (Ok(()), 10_003));
    assert_eq!(apply(&[alter("ann", 1, false), alter("ann", 2, true)]), (Ok(()), 10_003));
    assert_eq!(apply(&[alter("*", 1, false)]), (Ok(()), 10_003));
    assert_eq!(apply(&[alter("bob", 1, false)]), (Err(Code::POLICY_VIOLATION), 10_003));
    assert_eq!(apply(&[alter("ann", 2, false)]), (Ok(()), 10_002));
    assert!(image.acls().iter().all(|(_, acl)| acl.principal != "User:ann"));
}

#[test]
fn the_most_special_quota_counts() {
    let mut image = MetadataImage::new(settings());
    let entity = |parts: &[(&str, Option<&str>)]| {
        parts.iter().map(|(k, n)| ((*k).to_owned(), n.map(str::to_owned))).collect::<Vec<_>>()
    };
    let set = |v: f64| vec![AlterQuota { key: "producer_byte_rate".into(), value: Some(Rate(v)) }];
    let asked = [
        (entity(&[("client-id", None)]), set(1.0)),
        (entity(&[("client-id", Some("c"))]), set(2.0)),
        (entity(&[("user", None)]), set(3.0)),
        (entity(&[("user", Some("ann"))]), set(4.0)),
        (entity(&[("user", Some("ann")), ("client-id", Some("c"))]), set(5.0)),
        (entity(&[("ip", Some("1.2.3.4")), ("user", None)]), set(6.0)),
        (entity(&[("tribe", None)]), set(6.0)),
        (entity(&[("user", Some("x"))]), set(0.0)),
        (entity(&[("user", Some("x"))]), vec![AlterQuota { key: "ip".into(), value: None }]),
        (entity(&[]), set(6.0)),
    ];
    assert!(image.alter_quotas(&asked, true).records.is_empty());
    let d = image.alter_quotas(&asked, false);
    assert_eq!(
        replayed(&mut image, d).iter().map(Result::is_ok).collect::<Vec<_>>(),
        [true, true, true, true, true, false, false, false, false, false]
    );
    let of = |user: &str, client: &str| {
        image.quota_of("producer_byte_rate", user, client).map(|q| q.1 as i32)
    };
    assert_eq!(
        [of("ann", "c"), of("ann", "d"), of("bob", "c"), of("bob", "d")],
        [Some(5), Some(4), Some(3), Some(3)]
    );
    assert!(image.quota_of("consumer_byte_rate", "ann", "c").is_none());
}

#[test]
fn an_ipv6_quota_applies_in_any_spelling() {
    for spelling in ["::1", "0:0:0:0:0:0:0:1"] {
        let mut image = MetadataImage::new(settings());
        let entity = QuotaEntity::from([("ip".to_owned(), Some(spelling.to_owned()))]);
        image.replay_quota(&entity, "connection_creation_rate", Some(Rate(5.0)));
        assert_eq!(image.quota_of_address("0:0:0:0:0:0:0:1"), Some(5.0));
        assert_eq!(image.quota_of_address("0:0:0:0:0:0:0:2"), None);
    }
}
