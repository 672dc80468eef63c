//! Who owns an object after a node is secured, a script is repeated, or a user is deleted.

use super::isolation::{SECURED, allow, delete_user, log_in};
use super::*;
use crate::catalog::{Catalog, Object, ObjectId, object_record};
use serde_json::json;
use wellhead_broker::extension::{AclState, CLUSTER, Operation};
use wellhead_client::admin::AclFilter;

const NODE: &str = "Operator:node";

fn allow_totals(root: &User, user: &str) {
    allow(root, user, Operation::Create, CLUSTER);
    allow(root, user, Operation::Read, "orders");
    allow(root, user, Operation::Write, "totals");
}

fn anonymous(broker: &Broker, listener: usize) -> User {
    User::new(&[("bootstrap.servers", &broker.listen_addrs()[listener].to_string())])
}

#[test]
fn the_queries_of_an_open_node_keep_running_once_it_is_secured() {
    const LARGE: &str = "CREATE STREAM IF NOT EXISTS large (item string KEY, n int) WITH \
                         (partitions = 1); CREATE OR REPLACE QUERY fill AS \
                         INSERT INTO large SELECT * FROM orders WHERE n > 9";
    let directory = tempfile::tempdir().unwrap();
    let (broker, root) = open(directory.path(), &[("listeners", "127.0.0.1:0")]);
    anonymous(&broker, 0).run(&[ORDERS, TOTALS, LARGE].concat());
    assert_eq!(root.order("tea", 1)["n"], 1);
    drop((root, broker));

    let mixed = [("listeners", "SASL_PLAINTEXT://127.0.0.1:0,PLAINTEXT://127.0.0.1:0")];
    let (broker, root) = open(directory.path(), &mixed);
    let (admin, guest) = (log_in(&broker, &root, "admin"), anonymous(&broker, 1));
    [CLUSTER, "*"].iter().for_each(|name| allow(&root, "admin", Operation::All, name));
    assert_eq!(admin.order("tea", 2)["n"], 3);
    guest.refused("DROP TABLE totals", "has no stream, table, query or sink totals");

    let repeated = admin.run(&TOTALS.replace("CREATE", "CREATE OR REPLACE"));
    assert_eq!(repeated.message, "totals is unchanged");
    assert_eq!(root.query("totals")["owner"], NODE);
    admin.run(&LARGE.replace("n > 9", "n > 99"));
    assert_eq!(root.column("SHOW QUERIES", "owner"), ["User:admin", NODE]);

    // What an anonymous client creates under ACLs never gets the node's rights.
    allow_totals(&root, "ANONYMOUS");
    allow(&root, "ANONYMOUS", Operation::Write, "copies");
    guest.run(COPIES);
    root.admin.delete_acls(&[AclFilter::default()], TIMEOUT).unwrap();
    drop((root, admin, guest, broker));
    let (_broker, root) = open(directory.path(), &SECURED);
    root.await_state("copies", "failed", "User:ANONYMOUS needs an ACL");
}

#[test]
fn a_catalog_of_an_earlier_release_counts_as_open_only_without_acls() {
    let owner = json!({ "principal": "User:ANONYMOUS", "host": "::1", "credential": "other" });
    let object = Object::new(ObjectId(1), "v".into(), serde_json::from_value(owner).unwrap());
    for (states, owner) in [
        (&[AclState::Empty][..], NODE),
        (&[AclState::Disabled, AclState::InUse], NODE),
        (&[AclState::Disabled], "User:ANONYMOUS"),
        (&[AclState::InUse, AclState::Empty], "User:ANONYMOUS"),
        (&[AclState::InUse, AclState::Disabled], "User:ANONYMOUS"),
    ] {
        let mut catalog = Catalog::from_records(&[object_record(object.id, Some(&object))]);
        states.iter().for_each(|state| catalog.apply(&catalog.security_change(*state)));
        assert_eq!(catalog.named("v").unwrap().owner.principal(), owner);
    }
}

#[test]
fn an_administrator_gives_a_query_to_a_user_who_can_run_it() {
    let directory = tempfile::tempdir().unwrap();
    let (broker, root) = open(directory.path(), &SECURED);
    let [ann, _] = ["ann", "bob"].map(|name| log_in(&broker, &root, name));
    root.run(&[ORDERS, TOTALS].concat());
    assert_eq!(root.order("tea", 1)["n"], 1);

    let give = "ALTER MATERIALIZED VIEW totals OWNER TO ann";
    root.refused(give, "totals keeps its owner, because User:ann needs an ACL");
    root.refused("ALTER TABLE totals OWNER TO anne", "there is no user anne");
    root.refused("ALTER SINK totals OWNER TO ann", "totals is a table: use ALTER TABLE");
    root.refused("ALTER SCHEMA public OWNER TO ann", "only these have an owner");
    assert_eq!(root.run("ALTER VIEW IF EXISTS v OWNER TO ann").message, "v does not exist");
    allow_totals(&root, "ann");
    allow_totals(&root, "bob");
    ann.refused(give, "another owner");
    assert_eq!(root.run(give).message, "totals belongs to User:ann");
    assert_eq!(root.order("tea", 2)["n"], 3);

    // She could otherwise read with Bob's rights.
    let code = ann.refused("ALTER TABLE totals OWNER TO bob", "ALTER on CLUSTER");
    assert_eq!(code, Code::CLUSTER_AUTHORIZATION_FAILED);
    root.run(&TOTALS.replace("CREATE", "CREATE OR REPLACE"));
    assert_eq!(ann.query("totals")["owner"], "User:ann");
}

#[test]
fn a_new_user_inherits_nothing_from_a_deleted_namesake() {
    let directory = tempfile::tempdir().unwrap();
    let (broker, root) = open(directory.path(), &SECURED);
    root.run(ORDERS);
    allow_totals(&root, "ann");
    log_in(&broker, &root, "ann").run(TOTALS);
    assert_eq!(log_in(&broker, &root, "ann").query("totals")["owner"], "User:ann");

    delete_user(&root, "ann");
    let namesake = log_in(&broker, &root, "ann");
    assert_eq!(namesake.topics(), [""; 0]);
    allow_totals(&root, "ann");
    assert!(namesake.query("totals").is_null());
    namesake.refused("RESUME totals", "another owner");
    root.await_state("totals", "failed", "Deleted:ann was deleted");

    root.run("ALTER TABLE totals OWNER TO ann");
    assert_eq!(root.order("tea", 1)["n"], 1);
}
