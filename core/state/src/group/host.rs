//! The client hosts of members whose process shares the broker's directory. A stored host names its
//! process, so that any later coordinator can check whether the member is alive.

/// The host of a member in the broker's own process.
pub const EMBEDDED: &str = "/embedded";
const ATTACHED: &str = "/attached";

pub fn embedded(process: u64) -> String {
    format!("{EMBEDDED}-{process:016x}")
}

pub fn attached(process: u64) -> String {
    format!("{ATTACHED}-{process:016x}")
}

/// None for a member on the network, and for a plain [`EMBEDDED`].
pub fn process(host: &str) -> Option<u64> {
    let (_, id) = host.split_once('-').filter(|(kind, _)| [EMBEDDED, ATTACHED].contains(kind))?;
    u64::from_str_radix(id, 16).ok()
}

/// The host as a description of the group shows it.
pub(super) fn described(host: &str) -> String {
    if host.starts_with(EMBEDDED) { EMBEDDED } else { host }.to_owned()
}
