//! Checks the data directories by running the broker's startup on a read-only overlay.

use super::disk;
use super::report::{Findings, Level};
use crate::connect::is_in_use;
use crate::serve::Plan;
use std::fs;
use std::path::Path;
use wellhead::Broker;
use wellhead::repair::{self, Finding, Severity};
use wellhead_sys::ext::PermissionsExt;

const ABOUT: &str = "data directory";

/// `quick`: without reading every record.
pub fn check(found: &mut Findings, plan: &Plan, quick: bool) {
    // Invalid properties are reported below.
    let dirs = repair::directories(&plan.data, &plan.properties)
        .unwrap_or_else(|_| vec![plan.data.clone()]);
    let in_use: Vec<_> = dirs.iter().filter(|d| is_in_use(d)).collect();
    if in_use.is_empty() {
        let mut refused = String::new();
        match Broker::inspect(&plan.data, &plan.properties) {
            Ok(problems) => {
                problems.into_iter().for_each(|what| found.add(Level::Problem, ABOUT, what, None));
            }
            Err(e) => {
                e.message().clone_into(&mut refused);
                found.add(
                    Level::Problem,
                    ABOUT,
                    format!("`wellhead serve` refuses to start: {refused}"),
                    None,
                );
            }
        }
        for dir in &dirs {
            contents(found, dir, quick, &refused);
        }
        if repair::is_member(&plan.data) {
            found.ok(
                "cluster",
                "this node is a cluster member, and serves only with a majority of the voters. If \
                 they are lost for good, see `wellhead cluster recover`",
            );
        }
    }
    for dir in in_use {
        found.ok(ABOUT, format!("{} is in use by a running broker", dir.display()));
    }
    for dir in &dirs {
        check_directory(found, dir, dirs.len() > 1);
    }
}

/// Reports corruption, or the state the next start will find. `known` is already reported.
fn contents(found: &mut Findings, dir: &Path, quick: bool, known: &str) {
    let shown = dir.display();
    match fs::metadata(dir) {
        Err(_) if known.is_empty() => {
            return found
                .ok(ABOUT, format!("{shown} does not exist yet; `wellhead serve` creates it"));
        }
        Ok(m) if m.is_dir() => {}
        _ => return,
    }

    let all = repair::findings(dir, !quick);
    let new =
        |f: &Finding| known.is_empty() || !(known.contains(&f.what) || f.what.contains(known));
    let (repairable, unrepairable): (Vec<_>, Vec<_>) =
        all.into_iter().filter(new).partition(|f| f.severity == Severity::Mended);
    let partitions = unrepairable
        .iter()
        .filter_map(|f| f.partition.as_ref())
        .collect::<std::collections::BTreeSet<_>>()
        .len();

    if !unrepairable.is_empty() {
        let seen = format!(
            "not all of {shown} is served: {} problem(s) in {partitions} partition(s)",
            unrepairable.len()
        );
        found.add(Level::Problem, ABOUT, seen, None);
    } else if known.is_empty() {
        let clean =
            dir.join(".kafka_cleanshutdown").exists() || !dir.join("meta.properties").exists();
        let closed = if clean {
            ""
        } else {
            " was not closed cleanly; the next start recovers it, and nothing acknowledged is lost"
        };
        let read = if quick { "; its records were not read (--quick)" } else { "" };
        found.ok(ABOUT, format!("{shown}{closed}{read}"));
    }

    for f in unrepairable {
        found.add(Level::Problem, about(&f), &f.what, Some(advice(&f, dir, partitions == 1)));
    }
    for f in repairable {
        found.add(Level::Ok, about(&f), format!("{}; the next start repairs it", f.what), None);
    }
}

fn about(f: &Finding) -> String {
    f.partition
        .as_ref()
        .map_or_else(|| ABOUT.to_owned(), |(topic, partition)| format!("{topic}-{partition}"))
}

/// Findings of one kind share their advice, so that a damaged disk does not flood the output. With
/// `one`, it names the partition.
fn advice(f: &Finding, dir: &Path, one: bool) -> String {
    let remedy = f.way_out.as_deref().unwrap_or("docs/guides/operations.md says what to do");
    let mut chars = remedy.chars();
    let remedy: String =
        chars.next().into_iter().flat_map(char::to_uppercase).chain(chars).collect();
    match &f.partition {
        Some((topic, _)) if repair::is_member(dir) && repair::is_metadata(topic) => {
            "Start the node: it sets damaged metadata aside and fetches it from the other voters. \
             If none of them has it, run `wellhead cluster recover` (docs/guides/recovery.md)."
                .to_owned()
        }
        Some(_) if f.passable && repair::is_member(dir) => format!(
            "Start the node: it repairs a replicated partition from the other replicas. Only \
             if there is no other copy, this shows what is lost: wellhead doctor --data {} \
             --skip-corrupt TOPIC-PARTITION",
            dir.display()
        ),
        Some(_) if repair::is_member(dir) => format!(
            "Start the node: it repairs a replicated partition from the other replicas. Only if \
             there is no other copy: {remedy}."
        ),
        Some((topic, partition)) if f.passable => {
            let name =
                if one { format!("{topic}-{partition}") } else { "TOPIC-PARTITION".to_owned() };
            format!(
                "{remedy}. This shows what would be lost: wellhead doctor --data {} \
                 --skip-corrupt {name}",
                dir.display()
            )
        }
        _ => format!("{remedy}."),
    }
}

/// Checks the directory and its file system.
fn check_directory(found: &mut Findings, dir: &Path, several: bool) {
    let shown = dir.display();
    match fs::metadata(dir) {
        Ok(m) if !m.is_dir() => {
            return found.problem(
                ABOUT,
                format!("{shown} is not a directory"),
                "Choose another with --data DIR.",
            );
        }
        Ok(m) if m.permissions().mode() & 0o002 != 0 => {
            found.warning(
                ABOUT,
                format!("every user of this machine may write into {shown}"),
                format!("chmod o-w {shown}"),
            );
        }
        _ => {}
    }
    if dir.join(".wellhead-sync-failed").exists() {
        let advice = "Restart the machine: its page cache may hold data that is not on the disk. Then \
             check the disk's health (smartctl -a, dmesg).";
        found.problem(ABOUT, format!("a sync failed in {shown}"), advice);
    }
    // A missing directory will be created in its nearest existing ancestor.
    let mut above =
        dir.ancestors().map(|p| if p.as_os_str().is_empty() { Path::new(".") } else { p });
    disk::check(found, above.find(|p| p.exists()).unwrap_or(Path::new(".")), several);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn look(dir: &Path) -> Findings {
        let args = crate::args::Doctor { data: Some(dir.to_owned()), ..Default::default() };
        let plan = crate::serve::plan(&args.as_serve()).unwrap();
        let mut found = Findings::default();
        check(&mut found, &plan, false);
        found
    }

    #[test]
    fn checking_a_directory_does_not_modify_it() {
        let dir = tempfile::tempdir().unwrap();
        let found = look(&dir.path().join("new/one"));
        assert_eq!(found.levels(ABOUT), [Level::Ok], "{found:?}");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0, "nothing is left");
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o777)).unwrap();
        fs::write(dir.path().join(".wellhead-sync-failed"), "").unwrap();
        let found = look(dir.path());
        assert_eq!(found.levels(ABOUT), [Level::Ok, Level::Warning, Level::Problem], "{found:?}");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "nothing is left");
        let file = dir.path().join("file");
        fs::write(&file, "").unwrap();
        assert!(look(&file).levels(ABOUT).contains(&Level::Problem));
    }
}
