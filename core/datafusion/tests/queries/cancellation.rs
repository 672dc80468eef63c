//! Cancelling joins that would take hours. Dropping the engine waits for its threads.

use crate::common::Session;
use crate::common::one_off;

#[test]
fn a_cancelled_join_frees_the_threads() {
    let mut session = Session::open();
    for on in ["true", "a.k = b.k", "a.n < b.k", "a.k = b.k AND a.n > b.n + 500000"] {
        let text = format!(
            "WITH t AS (SELECT n, n % 2 AS k FROM generate_series(2, 500000) AS s(n)) \
             SELECT max(a.n), max(b.n) FROM t a JOIN t b ON {on}"
        );
        let query = one_off(&text).unwrap();
        let mut result = session.engine.execute(&query, &session.catalog).unwrap();
        assert!(result.next(&query, || false).unwrap().is_none());
    }
    session.is("SELECT 1 AS n", &[r#"{"n":1}"#]);
}
