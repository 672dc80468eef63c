//! Random changes of two tables, with restarts and spilling. After each batch, the emitted changes
//! and a paged scan must both give the model's rows.

use crate::chunk::{Chunk, Op};
use crate::engine::EngineOptions;
use crate::ops::{Functions, TableCodec};
use crate::plan::Plan;
use crate::plan::*;
use crate::state::spill::MemoryBudget;
use crate::test_plans::{TestPlan, agg, e};
use crate::{Keys, TestDriver, Type};
use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use parking_lot::Mutex;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::env::Rng;

type Int = Option<i64>;
type Relation = Vec<Vec<Int>>;

#[derive(Clone, Copy)]
struct Row {
    k: i64,
    g: Int,
    v: Int,
}

fn values(chunk: &Chunk) -> Relation {
    let columns: Vec<Vec<Int>> = chunk
        .value_columns()
        .iter()
        .map(|c| c.as_primitive::<Int64Type>().iter().collect())
        .collect();
    (0..chunk.len()).map(|row| columns.iter().map(|column| column[row]).collect()).collect()
}

fn sorted(mut rows: Relation) -> Relation {
    rows.sort();
    rows
}

/// Applies changes, which must retract exactly the rows that the table has.
fn apply(table: &mut BTreeMap<Vec<u8>, Vec<Int>>, changes: &Chunk) {
    let keys = TableCodec::new(&changes.schema).keys(changes.key_columns(), changes.len());
    for (i, row) in values(changes).into_iter().enumerate() {
        if changes.op(i) == Op::Before {
            assert_eq!((changes.op(i + 1), keys.get(i + 1)), (Op::After, keys.get(i)));
        }
        if changes.op(i).adds() {
            assert_eq!(table.insert(keys.get(i).to_vec(), row), None);
        } else {
            assert_eq!(table.remove(keys.get(i)), Some(row));
        }
    }
}

fn scan(driver: &mut TestDriver, node: NodeId) -> Relation {
    let (mut keys, mut rows) = (Keys::all().limit(7), Vec::new());
    loop {
        let page = driver.find(node, &keys).unwrap();
        rows.extend(values(&page));
        if page.len() < 7 {
            return sorted(rows);
        }
        keys = keys.after(page.slice(6, 1).key_columns().iter().map(|column| {
            match column.as_string_opt::<i32>() {
                Some(text) => json!(text.value(0)),
                None => json!(
                    arrow_cast::cast(column, &Type::Int.arrow())
                        .unwrap()
                        .as_primitive::<Int64Type>()
                        .iter()
                        .next()
                ),
            }
        }));
    }
}

fn change(driver: &mut TestDriver, tables: &mut [BTreeMap<i64, Row>; 2], rng: &mut Rng) {
    let (side, partition, mut records) = (rng.below(2) as usize, rng.below(2), Vec::new());
    for _ in 0..=rng.below(6) {
        let k = (2 * rng.below(6) + partition) as i64;
        let [g, v, kept] = [3, 9, 4].map(|n| rng.below(n).checked_sub(1).map(|x| x as i64 - 2));
        tables[side].remove(&k);
        tables[side].extend(kept.map(|_| (k, Row { k, g, v })));
        records.push((k.to_string(), kept.map(|_| json!({"g": g, "v": v}).to_string())));
    }
    let records: Vec<_> = records
        .iter()
        .map(|(k, v)| (Some(k.as_bytes()), v.as_deref().map(str::as_bytes), 1))
        .collect();
    driver.pipe_batch(["a", "b"][side], partition as i32, &records).unwrap();
}

fn compare(
    columns: &[&str],
    build: &dyn Fn(&mut Plan, [NodeId; 2]) -> NodeId,
    model: &dyn Fn(&[Row], &[Row]) -> Relation,
) {
    let mut plan = Plan::default();
    let inputs = ["a", "b"].map(|topic| plan.source(topic, "table", &Type::Int));
    let columns =
        columns.iter().enumerate().map(|(i, c)| (format!("c{i}"), e(c).cast(Type::Int))).collect();
    let result = build(&mut plan, inputs);
    let result = plan.then(result, NodeOp::Select { columns, keep: false });
    // A filter asks for the old value of each update.
    let changes = plan.then(result, NodeOp::Filter { when: e("true") });
    plan.then(changes, NodeOp::Foreach { function: "apply".to_owned() });
    let plan = Plan::from_json(&plan.to_json()).unwrap();

    for spills in [false, true] {
        let (emitted, mut functions) =
            (Arc::new(Mutex::new(BTreeMap::new())), Functions::default());
        let table = emitted.clone();
        functions.chunks.insert(
            "apply".to_owned(),
            Arc::new(move |changes| {
                apply(&mut table.lock(), changes);
                Ok(())
            }),
        );

        let dir = tempfile::tempdir().unwrap();
        let budget = spills.then(|| MemoryBudget::new(2000, Some(dir.path().to_owned())));
        let options = EngineOptions { budget: budget.clone(), ..EngineOptions::new("test") };
        let partitions = ["a", "b"].map(|topic| (topic.to_owned(), 2)).into();
        let mut driver = TestDriver::open(&plan, functions.clone(), &partitions, options).unwrap();

        let (mut rng, mut tables) =
            (Rng::seeded(spills.into()), [BTreeMap::new(), BTreeMap::new()]);
        for step in 0..if spills { 16 } else { 50 } {
            let [a, b] = tables.each_ref().map(|table| table.values().copied().collect::<Vec<_>>());
            let expected = sorted(model(&a, &b));
            if step % 7 == 0 {
                assert_eq!(scan(&mut driver, result), expected, "step {step}");
                driver.restart(&plan, functions.clone()).unwrap();
            }
            assert_eq!(sorted(emitted.lock().values().cloned().collect()), expected, "step {step}");
            change(&mut driver, &mut tables, &mut rng);
        }

        assert!(budget.is_none_or(|budget| budget.has_spilled()));
        assert_eq!(driver.counters().skipped, 0);
    }
}

const AGGREGATES: [&str; 7] =
    ["count", "sum", "bit_and", "bit_or", "bit_xor", "mode", "single_value"];

fn aggregates(rows: &[&Row]) -> Vec<Int> {
    let all = || rows.iter().filter_map(|row| row.v);
    let folds: [fn(i64, i64) -> i64; 4] = [|a, b| a + b, |a, b| a & b, |a, b| a | b, |a, b| a ^ b];
    let mode = all().max_by_key(|v| (all().filter(|other| other == v).count(), -v));
    let single = all().next().filter(|_| rows.len() == 1);
    [&[Some(all().count() as i64)][..], &folds.map(|f| all().reduce(f)), &[mode, single]].concat()
}

#[test]
fn null_is_a_group() {
    compare(&AGGREGATES, &|plan, [a, _]| plan.group(a, &["g"], None, &AGGREGATES), &|a, _| {
        let groups: BTreeSet<Int> = a.iter().map(|row| row.g).collect();
        groups
            .iter()
            .map(|g| aggregates(&a.iter().filter(|r| r.g == *g).collect::<Vec<_>>()))
            .collect()
    });
}

#[test]
fn an_aggregate_without_groups_always_has_one_row() {
    let build = |plan: &mut Plan, [a, _]: [NodeId; 2]| {
        let few = plan.then(a, NodeOp::Filter { when: e("v = 3") });
        plan.group(few, &[], None, &AGGREGATES)
    };
    compare(&AGGREGATES, &build, &|a, _| {
        vec![aggregates(&a.iter().filter(|r| r.v == Some(3)).collect::<Vec<_>>())]
    });
}

#[test]
fn a_null_group_is_kept_but_not_matched_by_table_joins() {
    for on in [None, Some(vec![e("g")])] {
        let build = |plan: &mut Plan, inputs: [NodeId; 2]| {
            let groups = inputs.map(|input| plan.group(input, &["g"], None, &["count"]));
            let join = Join {
                how: How::Left,
                on: on.clone(),
                before_ms: 0,
                after_ms: 0,
                grace_ms: None,
                prefix: "r_".to_owned(),
            };
            plan.push_standard(NodeOp::Join(join), groups.into())
        };
        compare(&["g", "r_count * 0"], &build, &|a, b| {
            let groups: BTreeSet<Int> = a.iter().map(|row| row.g).collect();
            groups
                .into_iter()
                .map(|g| vec![g, g.and(b.iter().any(|r| r.g == g).then_some(0))])
                .collect()
        });
    }
}

#[test]
fn a_mark_join_has_each_left_row_once() {
    for (null_safe, right) in [(vec![], 1), (vec![0], 1), (vec![], 0)] {
        let rules = JoinRules { null_safe, matches: Matches::Exists };
        let matches = |l: &Row, r: &Row| {
            l.g == r.g
                && (l.g.is_some() || !rules.null_safe.is_empty())
                && l.v.is_some()
                && l.v < r.v
        };
        compare(
            &["g", "v", "found"],
            &|plan, inputs| {
                plan.join_by_g(
                    [inputs[0], inputs[right]],
                    How::Left,
                    Some("v < right_v"),
                    rules.clone(),
                )
            },
            &|a, b| {
                a.iter()
                    .map(|l| {
                        vec![l.g, l.v, Some([a, b][right].iter().any(|r| matches(l, r)).into())]
                    })
                    .collect()
            },
        );
    }
}

#[test]
fn an_asof_join_has_the_nearest_row() {
    for (how, earlier, strict) in [
        (How::Left, true, false),
        (How::Inner, true, true),
        (How::Inner, false, false),
        (How::Left, false, true),
    ] {
        let matches =
            Matches::AsOf { left: "v".to_owned(), right: "v".to_owned(), earlier, strict };
        let rules = JoinRules { matches, ..JoinRules::default() };
        let distance = |l: &Row, r: &Row| {
            let distance = if earlier { l.v? - r.v? } else { r.v? - l.v? };
            (l.g? == r.g? && distance >= strict.into()).then_some((distance, r.v?))
        };
        compare(
            &["g", "v", "right_v"],
            &|plan, inputs| plan.join_by_g(inputs, how, None, rules.clone()),
            &|a, b| {
                let nearest = |l| b.iter().filter_map(|r| distance(l, r)).min().map(|(_, v)| v);
                a.iter()
                    .map(|l| vec![l.g, l.v, nearest(l)])
                    .filter(|row| how == How::Left || row[2].is_some())
                    .collect()
            },
        );
    }
}

#[test]
fn unnest_follows_the_lists_of_a_table() {
    for outer in [false, true] {
        let build = |plan: &mut Plan, [a, _]: [NodeId; 2]| {
            let lists = plan.with(a, &[("x", "generate_series(v, 1, -1)")]);
            let (columns, ordinality) = (vec!["x".to_owned()], Some("n".to_owned()));
            plan.then(lists, NodeOp::Unnest(Unnest { columns, ordinality, outer }))
        };
        let elements = |row: &Row| match row.v {
            Some(v @ 1..) => (1..=v).map(|n| vec![Some(row.k), Some(n), Some(v + 1 - n)]).collect(),
            _ => vec![vec![Some(row.k), None, None]; outer.into()],
        };
        compare(&["k", "n", "x"], &build, &|a, _| a.iter().flat_map(elements).collect());
    }
}

#[test]
fn constant_rows_are_emitted_once() {
    let columns = vec![("x".to_owned(), ["7", "CAST(NULL AS int)", "7"].map(e).into())];
    compare(&["x"], &|plan, [a, _]| plan.push_values(a, columns.clone()), &|_, _| {
        vec![vec![Some(7)], vec![None], vec![Some(7)]]
    });
}

#[test]
fn time_windows_follow_the_rows_of_a_table() {
    for window in [
        Window::Tumbling { size_ms: 3 },
        Window::Hopping { size_ms: 5, advance_ms: 2 },
        Window::Session { gap_ms: 1 },
    ] {
        let build = |plan: &mut Plan, [a, _]: [NodeId; 2]| {
            let timed = plan.with(a, &[("t", "CAST(v AS timestamp)")]);
            plan.push_table_windows(timed, "t", window, &["g".to_owned()]).unwrap()
        };
        compare(&["k", WINDOW_START, WINDOW_END], &build, &|a, _| {
            let windows = |row: &Row| {
                let Some(t) = row.v else { return Vec::new() };
                let Some((size, advance)) = window.grid() else {
                    let exists = |t: &i64| a.iter().any(|r| (r.g, r.v) == (row.g, Some(*t)));
                    let [start, end] =
                        [-1, 1].map(|step| (0..9).map(|n| t + n * step).take_while(exists).last());
                    return vec![vec![Some(row.k), start, end]];
                };
                let starts = (t - size + 1..=t).filter(|start| start % advance == 0);
                starts.map(|start| vec![Some(row.k), Some(start), Some(start + size)]).collect()
            };
            a.iter().flat_map(windows).collect()
        });
    }
}

/// `model` gets all rows, ordered by `v` and `k`, and a position among them.
fn compare_window_functions(functions: &[OverFunction], model: &dyn Fn(&[Row], usize) -> Vec<Int>) {
    let columns: Vec<_> =
        functions.iter().enumerate().map(|(i, f)| (format!("f{i}"), f.clone())).collect();
    let results: Vec<String> =
        columns.iter().map(|(name, _)| format!("round({name} * {UNIT})")).collect();
    let order = vec![OrderBy { expr: e("v"), descending: false, nulls_first: true }];
    let rank = NodeOp::Rank(Rank { order, columns, ..Rank::default() });
    let results: Vec<&str> = results.iter().map(String::as_str).chain(["k"]).collect();
    compare(&results, &|plan, [a, _]| plan.then(a, rank.clone()), &|a, _| {
        let mut rows = a.to_vec();
        rows.sort_by_key(|row| row.v);
        (0..rows.len()).map(|i| [model(&rows, i), vec![Some(rows[i].k)]].concat()).collect()
    });
}

/// Every row count divides it.
const UNIT: i64 = 27_720;

#[test]
fn distribution_functions() {
    use OverFunction::*;
    compare_window_functions(
        &[PercentRank, RowNumber, CumeDist, Ntile { buckets: 5 }],
        &|rows, i| {
            let (len, v) = (rows.len() as i64, rows[i].v);
            let [below, through] =
                [rows.partition_point(|r| r.v < v), rows.partition_point(|r| r.v <= v)]
                    .map(|n| n as i64 * UNIT);
            let mut buckets: Vec<i64> = (0..len).map(|n| n % 5 + 1).collect();
            buckets.sort_unstable();
            [below / (len - 1).max(1), (i as i64 + 1) * UNIT, through / len, buckets[i] * UNIT]
                .map(Some)
                .into()
        },
    );
}

#[test]
fn general_frames() {
    use FrameExclusion::*;
    for (units, offsets, exclude) in [
        ("rows", [-1, 2], NoOthers),
        ("rows", [1, i64::MAX], Ties),
        ("rows", [-2, -3], NoOthers),
        ("groups", [-1, 1], Ties),
        ("groups", [0, 2], CurrentRow),
        ("range", [-2, 1], Group),
        ("range", [1, 3], NoOthers),
    ] {
        let [start, end] = offsets.map(|n| match units {
            _ if n == i64::MAX => FrameBound::Unbounded,
            "rows" => FrameBound::Rows(n),
            "groups" => FrameBound::Groups(n),
            _ => FrameBound::Value(e(&format!("v + CAST({n} AS float)"))),
        });
        let mut frame = WindowFrame::between(start, end);
        frame.exclude = exclude;

        let framed = |f, of| OverFunction::Framed { agg: agg(f, of), frame: frame.clone() };
        let nth = |n, ignore_nulls| OverFunction::NthValue {
            expr: e("g"),
            n,
            ignore_nulls,
            frame: frame.clone(),
        };
        let functions = [
            framed("sum", "k"),
            framed("min", "k"),
            framed("last", "g"),
            nth(2, false),
            nth(-1, true),
        ];

        compare_window_functions(&functions, &|rows, i| {
            let group = |j: usize| rows[..=j].chunk_by(|a, b| a.v == b.v).count() as i64;
            let is_inside = |j: &usize| {
                let (j, is_peer) = (*j, rows[*j].v == rows[i].v);
                let offset = match units {
                    "rows" => Some(j as i64 - i as i64),
                    "groups" => Some(group(j) - group(i)),
                    _ => rows[j].v.zip(rows[i].v).map(|(a, b)| a - b),
                };
                let excluded = [(CurrentRow, j == i), (Group, is_peer), (Ties, is_peer && j != i)];
                offset.map_or(is_peer, |n| (offsets[0]..=offsets[1]).contains(&n))
                    && !excluded.contains(&(exclude, true))
            };
            let inside: Vec<Row> = (0..rows.len()).filter(is_inside).map(|j| rows[j]).collect();
            let (keys, g) = (|| inside.iter().map(|r| r.k), || inside.iter().map(|r| r.g));
            let results = [
                keys().reduce(|a, b| a + b),
                keys().min(),
                g().next_back().flatten(),
                g().nth(1).flatten(),
                g().flatten().next_back(),
            ];
            results.map(|n| Some(n? * UNIT)).into()
        });
    }
}
