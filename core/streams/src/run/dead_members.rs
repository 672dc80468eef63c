//! Members of a program's group that are surely gone: processes of this machine that were killed.
//!
//! A group waits 45 seconds for a member that says nothing. One that was killed a moment ago would
//! hold up the same program for so long when it begins again. So a member's `client.id` names its
//! process, and who begins looks whether those of this machine are still there. Owns: that name,
//! and what it says. Where the system does not tell of its processes (`/proc`), nobody is taken for
//! gone.

use std::fs;
use std::process;

/// `client.id` of this process's member: what it would be called otherwise, then the machine, the
/// process and when that began.
pub fn client_id(base: &str) -> Option<String> {
    let pid = process::id();
    Some(format!("{base}-{}-{pid}-{}", machine_id()?, start_time(pid)?))
}

/// Whether the process that a `client.id` names was on this machine and is no more.
pub fn is_dead(client_id: &str) -> bool {
    let gone = || {
        let mut parts = client_id.rsplitn(3, '-');
        let (at, pid, rest) =
            (parts.next()?.parse::<u64>().ok()?, parts.next()?.parse::<u32>().ok()?, parts.next()?);
        // A number is given to another process some day, which began later.
        Some(rest.ends_with(&format!("-{}", machine_id()?)) && start_time(pid) != Some(at))
    };
    gone().unwrap_or(false)
}

/// This start of this machine, and the numbering of its processes, of which each container has its
/// own.
fn machine_id() -> Option<String> {
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?.trim().replace('-', "");
    let space = fs::read_link("/proc/self/ns/pid")
        .ok()?
        .to_string_lossy()
        .chars()
        .filter(char::is_ascii_digit)
        .collect::<String>();
    Some(format!("{boot}.{space}"))
}

/// When a process began, in the machine's ticks; None where it is gone, or dead and not yet buried
/// by its parent.
fn start_time(pid: u32) -> Option<u64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The name before it stands in parentheses, and may have some itself.
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
    let state = fields.next()?;
    let begun = fields.nth(18)?.parse().ok()?;
    (!matches!(state, "Z" | "X")).then_some(begun)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::process::{Command, Stdio};

    #[test]
    fn a_process_is_gone_when_it_was_killed() {
        let own = client_id("orders-2").expect("this machine tells");
        assert!(!is_dead(&own), "{own}");
        let mut other = Command::new("cat").stdin(Stdio::piped()).spawn().expect("cat");
        let id = format!(
            "orders-2-{}-{}-{}",
            machine_id().unwrap(),
            other.id(),
            start_time(other.id()).unwrap()
        );
        assert!(!is_dead(&id), "{id}");
        other.kill().expect("killed");
        other.wait().expect("it ended");
        assert!(is_dead(&id), "{id}");
        // Another process has its number, another machine told it, and what others call themselves.
        let (mine, began) = own.rsplit_once('-').unwrap();
        assert!(is_dead(&format!("{mine}-{}", began.parse::<u64>().unwrap() + 1)));
        for id in [
            id.replace(&machine_id().unwrap(), "0.1"),
            "rdkafka".to_owned(),
            "a-1-2".to_owned(),
            String::new(),
        ] {
            assert!(!is_dead(&id), "{id}");
        }
    }
}
