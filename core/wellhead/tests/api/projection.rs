//! Waiting for a projection. Python's `test_projection_wait.py` has the other cases.

use std::time::Duration;
use wellhead::event_store::{Expected, NewEvent};
use wellhead::sql::{Connection, Parameters};
use wellhead::{Broker, Code, EventStore};

const LONG: Duration = Duration::from_secs(60);

#[test]
fn a_lookup_includes_the_awaited_version() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::open(dir.path(), &[]).unwrap();
    let properties = [("bootstrap.servers".to_owned(), broker.bootstrap_servers())];
    let store = EventStore::open("accounts", properties.clone()).unwrap();
    let mut db = Connection::with_properties(&properties, LONG).unwrap();
    let none = Parameters::default();
    let script = "CREATE STREAM accounts (account text KEY, cents int);
        CREATE MATERIALIZED VIEW balances AS SELECT account, sum(cents) FROM accounts GROUP BY 1";
    db.execute(script, &none).unwrap();
    let lookup = "SELECT * FROM balances WHERE account = 'ann'";
    assert_eq!(db.execute(lookup, &none).unwrap().row_count, Some(0));

    let version = store.append("ann", &[NewEvent::new(b"{\"cents\":5}")], Expected::New).unwrap();
    db.wait_for("balances", &version, LONG).unwrap();
    assert_eq!(db.execute(lookup, &none).unwrap().row_count, Some(1));

    db.execute("PAUSE balances", &none).unwrap();
    assert_eq!(db.wait_for("balances", &version, LONG).unwrap_err().code, Code::STATE);
}
