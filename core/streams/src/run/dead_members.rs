//! Detects group members whose process on this machine has died.
//!
//! A killed member would delay a restart by the 45 s session timeout. So each `client.id`
//! identifies its process, and a starting application removes local members that no longer exist.
//! Without `/proc`, no member is considered dead.

use std::fs;
use std::process;

/// Appends the machine id, the pid and the process's start time to `base`.
pub fn client_id(base: &str) -> Option<String> {
    let pid = process::id();
    Some(format!("{base}-{}-{pid}-{}", machine_id()?, start_time(pid)?))
}

/// Whether the `client.id` names a local process that no longer exists.
pub fn is_dead(client_id: &str) -> bool {
    is_running(client_id) == Some(false)
}

/// Whether the `client.id` names a running local process.
pub fn is_alive(client_id: &str) -> bool {
    is_running(client_id) == Some(true)
}

/// None unless the `client.id` is from this machine.
fn is_running(client_id: &str) -> Option<bool> {
    let mut parts = client_id.rsplitn(3, '-');
    let (at, pid, rest) =
        (parts.next()?.parse::<u64>().ok()?, parts.next()?.parse::<u32>().ok()?, parts.next()?);
    // The start time detects a reused pid.
    rest.ends_with(&format!("-{}", machine_id()?)).then(|| start_time(pid) == Some(at))
}

/// The boot id and the pid namespace, which differs per container.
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

/// A process's start time in clock ticks. None if it has exited or is a zombie.
fn start_time(pid: u32) -> Option<u64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The command name is in parentheses and may contain some itself.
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
        let own = client_id("orders-2").expect("/proc is available");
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
        // A reused pid, another machine, and the ids of other clients.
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
