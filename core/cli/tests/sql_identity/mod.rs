//! A query of `wellhead sql` continues when its plan changes.

use super::{Server, serve};
use std::time::Duration;
use wellhead::Admin;

const DECLARE: &str = "CREATE STREAM s (k string KEY, n int) WITH (partitions = 1);
    CREATE TABLE t (id string KEY, name string) WITH (partitions = 1);
    CREATE STREAM out (n int) WITH (partitions = 1);";
const ROWS: &str = "INSERT INTO s VALUES ('a', 1), ('a', 2);";
const WAIT: Duration = Duration::from_secs(60);

impl Server {
    fn succeeds(&self, args: &[&str]) -> String {
        let o = self.command(args).output().expect("it ends");
        assert!(o.status.success(), "{args:?}: {}", String::from_utf8_lossy(&o.stderr));
        String::from_utf8(o.stdout).expect("text")
    }

    /// The sorted numbers in `out`.
    fn inserted(&self) -> String {
        let values = self.succeeds(&["consume", "out", "-o", "beginning", "-e", "-f", "%s"]);
        let mut digits: Vec<char> = values.chars().filter(char::is_ascii_digit).collect();
        digits.sort_unstable();
        digits.into_iter().collect()
    }

    /// Reduces the queries' topics and commits to those of release 0.2.0.
    fn as_release_2(&self) {
        let admin = Admin::new([("bootstrap.servers", self.address.as_str())]).unwrap();
        for topic in admin.metadata(None, WAIT).unwrap().topics {
            let is_state = ["-changelog", "-repartition"].iter().any(|e| topic.name.ends_with(e));
            if topic.name.starts_with("wellhead-sql-") && !is_state {
                admin.delete_topics(&[&topic.name], WAIT).unwrap();
            }
        }
        for group in admin.list_groups(&[], &[], WAIT).unwrap().0 {
            let mut offsets = admin.list_group_offsets(&group.group_id, None, false, WAIT).unwrap();
            for o in &mut offsets {
                o.metadata = o.metadata.take().and_then(|m| Some(m[m.find("into=")?..].to_owned()));
            }
            admin.alter_group_offsets(&group.group_id, &offsets, WAIT).unwrap();
        }
    }
}

fn suggested_id(error: &str) -> &str {
    error.split_whitespace().find(|word| word.starts_with("wellhead-sql-")).expect(error)
}

#[test]
fn a_new_source_column_repeats_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let s = serve(dir.path());
    let queries = "INSERT INTO out SELECT n FROM s;
        CREATE TABLE totals AS SELECT k, sum(n) AS n FROM s GROUP BY k; SELECT n FROM totals";
    s.ok(&format!("{DECLARE}{ROWS}{queries}"));
    let wider = DECLARE.replacen("n int", "n int, note string", 1);
    let totals = s.ok(&format!("{wider} INSERT INTO s VALUES ('a', 4, 'x'); {queries}"));
    assert_eq!((totals.trim(), &*s.inserted()), (r#"{"n":7}"#, "124"));
    // A recreated source has other rows.
    s.succeeds(&["topic", "delete", "s"]);
    s.ok(&format!("{DECLARE}{ROWS} INSERT INTO out SELECT n FROM s"));
    assert_eq!(s.inserted(), "11224");
}

#[test]
fn another_insert_is_another_query_unless_it_resumes() {
    let dir = tempfile::tempdir().unwrap();
    let s = serve(dir.path());
    let insert = |rest: &str| format!("INSERT INTO out SELECT {rest};");
    let (first, second) = (insert("n FROM s WHERE n = 1"), insert("n + 2 AS n FROM s WHERE n = 1"));
    s.ok(&format!("{DECLARE}{ROWS}{first}"));
    let edited = format!("{DECLARE}{second}");
    let groups = s.succeeds(&["group", "list"]);
    s.succeeds(&["sql", "--resume", suggested_id(&groups), "-e", &edited]);
    assert_eq!(s.inserted(), "1");
    // The script still has the other statement.
    s.ok(&format!("{DECLARE}{first}{second}"));
    assert_eq!(s.inserted(), "11");
    s.ok(&format!("{DECLARE}{}", insert("n FROM s WHERE n = 2")));
    let third = format!("{DECLARE}{}", insert("n + 5 AS n FROM s WHERE n = 2"));
    s.ok(&third);
    assert_eq!(s.inserted(), "1127");
}

#[test]
fn an_insert_that_would_repeat_a_join_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let s = serve(dir.path());
    let insert = |key: &str| {
        let join = "s LEFT JOIN t ON s.k = t.id";
        format!("{DECLARE} INSERT INTO out SELECT n * length({key}) AS n FROM {join}")
    };
    s.ok(&format!("{DECLARE} INSERT INTO t VALUES ('a', 'Ann'); {ROWS}"));
    s.ok(&insert("s.k"));
    let error = s.fails(&insert("t.id"));
    assert!(error.contains("an earlier form of this statement"), "{error}");
    s.succeeds(&["sql", "--resume", suggested_id(&error), "-e", &insert("t.id")]);
    assert_eq!(s.inserted(), "12");
    s.succeeds(&["sql", "--resume", "none", "-e", &insert("s.k")]);
    assert_eq!(s.inserted(), "1122");
}

/// The first texts compile to the plans that release 0.2.0 made of the second.
#[test]
fn queries_of_release_2_continue_with_their_new_plans() {
    let dir = tempfile::tempdir().unwrap();
    let s = serve(dir.path());
    let script = |key: &str, order: &str| {
        format!(
            "{DECLARE}{ROWS}
             INSERT INTO out SELECT n * length({key}) AS n FROM s LEFT JOIN t ON s.k = t.id;
             CREATE TABLE lists AS SELECT k, array_agg(n {order}) AS ns FROM s GROUP BY k;
             SELECT ns FROM lists"
        )
    };
    s.ok(&format!("{DECLARE} INSERT INTO t VALUES ('a', 'Ann')"));
    s.ok(&script("s.k", ""));
    s.as_release_2();
    let lists = s.ok(&script("t.id", "ORDER BY n"));
    assert!(lists.contains("[1,1,2,2]"), "{lists}");
    assert_eq!(s.inserted(), "1122");
}

#[test]
fn a_query_of_release_2_keeps_its_constant_key() {
    let dir = tempfile::tempdir().unwrap();
    let s = serve(dir.path());
    s.ok(&format!("{DECLARE}{ROWS}"));
    let admin = Admin::new([("bootstrap.servers", s.address.as_str())]).unwrap();
    let start = wellhead::TopicPartitionOffset::new("s", 0, 0);
    // The group of the plan in which 1 is a constant.
    admin.alter_group_offsets("wellhead-sql-4fb56dd4128fd5d2", &[start], WAIT).unwrap();
    let query = "CREATE TABLE total AS SELECT 'EUR' AS c, sum(n) AS n FROM s GROUP BY 1";
    for declare in [DECLARE, &DECLARE.replacen("n int", "n int, note string", 1)] {
        let rows = s.ok(&format!("{declare}{query}; SELECT * FROM total"));
        assert_eq!(rows.trim(), r#"{"group0":1,"c":"EUR","n":3}"#);
    }
}

#[test]
fn warnings_of_the_runtime_are_printed() {
    let dir = tempfile::tempdir().unwrap();
    let s = serve(dir.path());
    let script = format!("{DECLARE} INSERT INTO out SELECT n FROM s;");
    s.ok(&format!("{script}{ROWS}"));
    s.as_release_2();
    let admin = Admin::new([("bootstrap.servers", s.address.as_str())]).unwrap();
    for group in admin.list_groups(&[], &[], WAIT).unwrap().0 {
        admin.delete_groups(&[&group.group_id], WAIT).unwrap();
    }
    let warnings = String::from_utf8(s.sql(&script).stderr).unwrap();
    assert!(warnings.contains("before its offsets expired, they are repeated"), "{warnings}");
}

#[test]
fn only_a_new_application_gets_the_newest_optimizer_version() {
    let dir = tempfile::tempdir().unwrap();
    let s = serve(dir.path());
    let declare = format!("{DECLARE} CREATE STREAM o (k string, n int) WITH (partitions = 1);");
    let script = format!(
        "{declare} INSERT INTO t VALUES ('a', 'Ann'); INSERT INTO o VALUES ('a', 1);
         CREATE TABLE counts AS SELECT name, count(*) AS n FROM o JOIN t ON k = id GROUP BY name;
         SELECT n FROM counts"
    );
    let run = |count: u32| {
        assert_eq!(s.ok(&script).trim(), format!(r#"{{"n":{count}}}"#));
        let read = ["consume", "wellhead-sql-queries", "-o", "beginning", "-e", "-f", "%k=%s;"];
        s.succeeds(&read).matches(" optimizer=1;").count()
    };
    assert_eq!([run(1), run(2)], [1, 1]);

    s.succeeds(&["topic", "delete", "wellhead-sql-queries"]);
    assert_eq!(run(3), 0);
}

#[test]
fn an_application_is_listed_without_its_group_and_commits() {
    let dir = tempfile::tempdir().unwrap();
    let s = serve(dir.path());
    s.ok(&format!(
        "{DECLARE} INSERT INTO t VALUES ('a', 'Ann');
         CREATE TABLE counts AS SELECT name, count(*) AS n FROM t GROUP BY name;
         SELECT n FROM counts"
    ));
    let listed = s.succeeds(&["streams", "list"]);
    let name = listed.split_whitespace().find(|word| word.starts_with("wellhead-sql-")).unwrap();

    s.succeeds(&["topic", "delete", &format!("{name}-streams-commits")]);
    s.succeeds(&["group", "delete", name]);
    assert!(s.succeeds(&["streams", "list"]).contains(name));
}
