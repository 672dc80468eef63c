//! Detects group members whose process on this machine has died.
//!
//! A killed member would delay a restart by the 45 s session timeout. So each `client.id`
//! identifies its process, and a starting application removes local members that no longer exist.
//! A process that cannot be inspected is considered neither dead nor alive.
//!
//! A process on the same Linux machine is detected within about a second, unless members are
//! static.

use std::process;
use wellhead_sys::{machine_id, process_start_time};

/// Appends the machine id, the pid and the process's start time to `base`.
pub fn client_id(base: &str) -> Option<String> {
    let pid = process::id();
    Some(format!("{base}-{}-{pid}-{}", machine_id()?, process_start_time(pid).ok()??))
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
    rest.strip_suffix(&format!("-{}", machine_id()?))?;
    Some(process_start_time(pid).ok()? == Some(at))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::{Command, Stdio};

    #[test]
    fn a_process_is_gone_when_it_was_killed() {
        let own = client_id("orders-2").unwrap();
        assert!(!is_dead(&own), "{own}");
        let mut other = Command::new("cat").stdin(Stdio::piped()).spawn().expect("cat");
        let id = format!(
            "orders-2-{}-{}-{}",
            machine_id().unwrap(),
            other.id(),
            process_start_time(other.id()).unwrap().unwrap()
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
