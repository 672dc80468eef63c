//! The seed runner of the quorum and cluster simulations. It distributes seeds over threads,
//! repeats some to check determinism, reports panics, and searches for deliberate bugs.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use wellhead_base::bugs::{self, Bug};

/// A deliberate bug must be found within so many seeds.
const BUG_SEEDS: u64 = 200;
/// Every n-th seed runs twice to check determinism.
const REPEAT: u64 = 20;

thread_local! {
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

pub fn lock<T>(m: &Mutex<T>) -> MutexGuard<'_, T> {
    m.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Event counts, which show the rare cases that a run covered.
pub type Marks = BTreeMap<&'static str, u64>;

/// How a seed went.
#[derive(Debug)]
pub struct Run {
    pub result: Result<(), String>,
    /// A digest of the whole run.
    pub digest: u64,
    pub marks: Marks,
}

/// From now on panics are kept for the seed that they happen in, and not printed.
pub fn note_panics() {
    std::panic::set_hook(Box::new(|info| PANICS.with(|p| p.borrow_mut().push(info.to_string()))));
}

/// Runs one seed. A panic in any of its tasks fails it, also where a runtime caught it.
pub fn run(course: impl FnOnce() -> Run) -> Run {
    PANICS.with(|p| p.borrow_mut().clear());
    let done = catch_unwind(AssertUnwindSafe(course));
    let panics = PANICS.with(|p| std::mem::take(&mut *p.borrow_mut()));
    let mut run = done.unwrap_or_else(|_| Run {
        result: Err("a panic".into()),
        digest: 0,
        marks: Marks::new(),
    });
    if let Some(first) = panics.first() {
        run.result = Err(format!("a panic: {first}"));
    }
    run
}

/// Runs seeds over threads, with `first_only` until one fails. Gives the failures, and what was
/// met.
pub fn sweep(
    one: &(dyn Fn(u64) -> Run + Sync),
    from: u64,
    seeds: u64,
    stride: u64,
    threads: usize,
    first_only: bool,
) -> (Vec<(u64, String)>, Marks) {
    let (next, stop, failed, met) = (
        AtomicU64::new(from),
        AtomicBool::new(false),
        Mutex::new(Vec::new()),
        Mutex::new(Marks::new()),
    );

    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                while !stop.load(Ordering::SeqCst) {
                    let seed = next.fetch_add(stride, Ordering::SeqCst);
                    if seed >= from + seeds * stride {
                        return;
                    }
                    let mut r = one(seed);
                    if !first_only
                        && r.result.is_ok()
                        && seed.is_multiple_of(REPEAT)
                        && one(seed).digest != r.digest
                    {
                        r.result =
                            Err("it does not repeat: two runs of it took different courses".into());
                    }

                    for (what, n) in r.marks {
                        *lock(&met).entry(what).or_default() += n;
                    }
                    if let Err(why) = r.result {
                        if !first_only {
                            eprintln!("seed {seed} failed: {why}");
                        }
                        lock(&failed).push((seed, why));
                        stop.store(first_only, Ordering::SeqCst);
                    }
                }
            });
        }
    });

    let mut failed = std::mem::take(&mut *lock(&failed));
    failed.sort();
    let met = std::mem::take(&mut *lock(&met));
    (failed, met)
}

/// Looks for each deliberate bug, or for the one that `args` names. True: all were found.
pub fn find_bugs(one: &(dyn Fn(u64) -> Run + Sync), all: &[(&str, Bug)], args: &Args) -> bool {
    let mut missed = 0;
    for (name, bug) in all.iter().filter(|b| args.bug.as_ref().is_none_or(|only| only == b.0)) {
        bugs::switch_on(Some(*bug));
        let (failed, _) = sweep(one, args.from, BUG_SEEDS, 1, args.threads, true);
        bugs::switch_on(None);
        match failed.first() {
            Some((seed, why)) => println!("{name}: found at seed {seed}: {why}"),
            None => {
                missed += 1;
                println!("{name}: NOT FOUND in {BUG_SEEDS} seeds");
            }
        }
    }
    missed == 0
}

/// What the command line asks for.
#[derive(Debug)]
pub struct Args {
    pub seeds: u64,
    pub from: u64,
    /// The distance between seeds.
    pub stride: u64,
    pub threads: usize,
    /// `trace`, `bugs` or one of the program's own; empty for a sweep.
    pub mode: String,
    pub bug: Option<String>,
}

impl Args {
    /// `modes` are the program's own flags.
    pub fn read(modes: &[&str]) -> Result<Args, String> {
        let mut a =
            Args { seeds: 100, from: 0, stride: 1, threads: 2, mode: String::new(), bug: None };
        let mut words = std::env::args().skip(1);
        while let Some(word) = words.next() {
            let mut number = || {
                words
                    .next()
                    .and_then(|n| n.parse::<u64>().ok())
                    .ok_or(format!("{word} needs a number"))
            };
            match word.as_str() {
                "--seeds" => a.seeds = number()?,
                "--from" => a.from = number()?,
                "--stride" => a.stride = number()?,
                "--threads" => a.threads = number()?.max(1) as usize,
                "--bug" => {
                    (a.mode, a.bug) =
                        ("bugs".into(), Some(words.next().ok_or("--bug needs a name")?));
                }
                other => match other
                    .strip_prefix("--")
                    .filter(|m| ["trace", "bugs"].contains(m) || modes.contains(m))
                {
                    Some(mode) => a.mode = mode.into(),
                    None => {
                        return Err(format!(
                            "{word}? --seeds N --from SEED --stride N --threads N --trace --bugs \
                             --bug NAME {}",
                            modes.join(" ")
                        ));
                    }
                },
            }
        }
        Ok(a)
    }
}

/// Runs the seeds that were asked for and prints what became of them. `who` is the program, `what`
/// the word for its last line.
pub fn report(one: &(dyn Fn(u64) -> Run + Sync), a: &Args, who: &str, what: &str) -> bool {
    let began = std::time::Instant::now();
    let (failed, met) = sweep(one, a.from, a.seeds, a.stride, a.threads, false);
    for (what, n) in &met {
        println!("  {n:>8} {what}");
    }
    if let Some((seed, _)) = failed.first() {
        println!("to look at one: {who} --from {seed} --trace");
    }
    println!(
        "{what}: {} passed, {} failed, {:.0} s",
        a.seeds - failed.len() as u64,
        failed.len(),
        began.elapsed().as_secs_f64()
    );
    failed.is_empty()
}
