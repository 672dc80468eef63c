//! Seeded edits of a chain of queries, with restarts in their middle. The oracle is the same script
//! as views in a one-off query.

use super::*;
use wellhead_base::env::Rng;

const ROUNDS: i64 = 2;
const SOURCE: &str = "CREATE OR REPLACE STREAM raw (g string, v int, at timestamp, $0) \
                      WITH (partitions = 2, timestamp = 'at');";
/// The INSERTs into the stream `merged`.
const BRANCHES: [&str; 2] = ["SELECT g, v * $8 AS v FROM clean", "SELECT g, v FROM raw"];
const CHAIN: [(&str, &str, &str); 5] = [
    ("STREAM", "clean", "SELECT g, $1 AS v, at FROM raw $2"),
    ("MATERIALIZED VIEW", "sums", "SELECT $3 AS g, sum(v) AS $4 $9 FROM merged $5 GROUP BY $3 $9"),
    ("MATERIALIZED VIEW", "large", "SELECT * FROM sums WHERE $4 > $6"),
    ("MATERIALIZED VIEW", "overall", "SELECT count(*) AS c, sum($4) AS s FROM large"),
    (
        "MATERIALIZED VIEW",
        "windows",
        "SELECT g, window_start, window_end, max(v) AS $4 FROM clean GROUP BY g, $7",
    ),
];
const CHOICES: [&[&str]; 10] = [
    &["w AS v + 1", "w AS v * 3", "w AS v + 1, unused int"],
    &["w", "v"],
    &["", "WHERE v > 3", "WHERE v > 99"],
    &["g", "upper(g)"],
    &["n", "total"],
    &["", "WHERE v % 2 = 0"],
    &["0", "12"],
    &["TUMBLE(at, '1 day')", "TUMBLE(at, '4 days')"],
    &["1", "2"],
    &["", ", v"],
];

fn script(chosen: &[usize], as_views: bool) -> String {
    let mut create = CHAIN.map(|(kind, name, query)| {
        format!("CREATE OR REPLACE {} {name} AS {query};\n", if as_views { "VIEW" } else { kind })
    });
    let merged = if as_views {
        format!("CREATE OR REPLACE VIEW merged AS {};\n", BRANCHES.join(" UNION ALL "))
    } else {
        let insert = |i: usize| {
            format!("CREATE OR REPLACE QUERY branch{i} AS INSERT INTO merged {};\n", BRANCHES[i])
        };
        let inserts = [0, 1].map(insert).concat();
        format!(
            "CREATE OR REPLACE STREAM merged (g string, v int) WITH (partitions = 2); {inserts}"
        )
    };
    create[0] += &merged;
    let fill = |text: String, i: usize| text.replace(&format!("${i}"), CHOICES[i][chosen[i]]);
    let script = (0..CHOICES.len()).fold(SOURCE.to_owned() + &create.concat(), fill);
    if as_views { script.replace("CREATE OR REPLACE", "CREATE TEMPORARY") } else { script }
}

fn insert_rows(user: &User, rng: &mut Rng, day: i64) {
    let mut row = |()| {
        let group = ["a", "A", "b", "c"][rng.below(4) as usize];
        format!("('{group}', {}, '2024-01-{day:02} 00:00:00')", rng.below(10))
    };
    user.run(&format!("INSERT INTO raw (g, v, at) VALUES {}", [(); 6].map(&mut row).join(", ")));
}

fn simulate(seed: u64) {
    let (directory, mut rng) = (tempfile::tempdir().unwrap(), Rng::seeded(seed));
    let (mut broker, mut user) = open(directory.path(), &[]);
    let mut chosen = [0; CHOICES.len()];
    user.run(&script(&chosen, false));
    insert_rows(&user, &mut rng, 1);
    for round in 1..=ROUNDS {
        // A second edit may overtake the first.
        for _ in 0..=rng.below(2) {
            for _ in 0..=rng.below(2) {
                let at = rng.below(CHOICES.len() as u64) as usize;
                chosen[at] = (chosen[at] + 1) % CHOICES[at].len();
            }
            let said = report(&user.run(&script(&chosen, false)));
            eprintln!("{said}");
            assert!(!said.contains("Warning"), "seed {seed}");
        }
        insert_rows(&user, &mut rng, round * 5);
        if rng.below(3) == 0 {
            drop((user, broker));
            (broker, user) = open(directory.path(), &[]);
        }
        user.client.catch_up(TIMEOUT).unwrap();
        for (_, name, _) in CHAIN {
            let [stored, fresh] = [String::new(), script(&chosen, true)].map(|views| {
                let mut rows = user.select(&format!("{views} SELECT * FROM {name}"));
                rows.as_array_mut().unwrap().sort_by_key(Value::to_string);
                rows
            });
            assert_eq!(stored, fresh, "seed {seed}, {name} of\n{}", script(&chosen, false));
        }
    }
    let repeated = report(&user.run(&script(&chosen, false)));
    assert!(repeated.lines().all(|line| line.ends_with("is unchanged")), "{repeated}");
}

#[test]
fn an_edited_chain_equals_a_fresh_run() {
    wellhead_base::testing::seeds(0..1).for_each(simulate);
}
