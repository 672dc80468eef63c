//! The prompt's history file, in the XDG state directory. Until it exists, the legacy file in the
//! home directory is read.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use wellhead_sys::ext::DirBuilderExt;

pub struct History {
    file: PathBuf,
    former: Option<PathBuf>,
}
impl History {
    /// `None` if no home directory is set.
    pub fn find(variable: impl Fn(&str) -> Option<OsString>) -> Option<History> {
        // Relative paths must be ignored.
        let folder = |name: &str| variable(name).map(PathBuf::from).filter(|p| p.is_absolute());
        let home = folder("HOME");
        let state =
            folder("XDG_STATE_HOME").or_else(|| home.as_ref().map(|h| h.join(".local/state")))?;
        Some(History {
            file: state.join("wellhead/sql_history"),
            former: home.map(|h| h.join(".wellhead_sql_history")),
        })
    }
    /// The file to begin with.
    pub fn to_read(&self) -> Option<&Path> {
        if self.file.exists() {
            Some(&self.file)
        } else {
            self.former.as_deref().filter(|f| f.exists())
        }
    }
    /// The file to write to, in a folder that is there then.
    pub fn to_write(&self) -> std::io::Result<&Path> {
        if let Some(folder) = self.file.parent() {
            std::fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
        }
        Ok(&self.file)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn location_follows_xdg_with_legacy_fallback() {
        let dir = tempfile::tempdir().unwrap();
        let home = dir.path().join("home");
        let at = |state: Option<&str>| {
            let (home, state) = (home.clone().into_os_string(), state.map(OsString::from));
            History::find(
                move |name| if name == "HOME" { Some(home.clone()) } else { state.clone() },
            )
            .unwrap()
        };
        let state = dir.path().join("state");
        assert_eq!(at(state.to_str()).file, state.join("wellhead/sql_history"));
        for none in [None, Some(""), Some("relative")] {
            assert_eq!(at(none).file, home.join(".local/state/wellhead/sql_history"), "{none:?}");
        }
        let h = at(None);
        assert_eq!(h.to_read(), None);
        std::fs::create_dir(&home).unwrap();
        std::fs::write(home.join(".wellhead_sql_history"), "SELECT 1;\n").unwrap();
        assert_eq!(h.to_read(), Some(&*home.join(".wellhead_sql_history")));
        std::fs::write(h.to_write().unwrap(), "SELECT 2;\n").unwrap();
        assert_eq!(h.to_read(), Some(&*h.file));
        assert!(History::find(|_| None).is_none());
    }
}
