//! Streaming the result of a query.

use wellhead::sql::{Connection, Parameters};
use wellhead::streams::Chunk;
use wellhead::{Code, Error};

#[test]
fn each_row_goes_to_the_callback_whose_error_ends_the_query() {
    let dir = tempfile::tempdir().unwrap();
    let mut db = Connection::open(dir.path().to_str().unwrap()).unwrap();
    let script = "CREATE TABLE t (n int); INSERT INTO t VALUES (1), (2), (3)";
    db.execute(script, &Parameters::new()).unwrap();
    let (query, least) = ("SELECT n FROM t WHERE n >= ?", Parameters::new().with(2));

    let mut rows = 0;
    let result = db.stream(query, &least, |part| {
        rows += part.chunks.iter().map(Chunk::len).sum::<usize>();
        Ok(())
    });
    let result = result.unwrap();
    assert_eq!((rows, result.row_count, result.chunks.len()), (2, Some(2), 0));

    let error = db.stream(query, &least, |_| Err(Error::new(Code::STATE, "enough"))).unwrap_err();
    assert_eq!(error.code, Code::STATE);
    let error = db.stream("TRUNCATE t", &Parameters::new(), |_| Ok(())).unwrap_err();
    assert_eq!(error.message(), "only a single query can be streamed");
}
