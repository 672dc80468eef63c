//! A warning beside the result of a statement.

use serde::{Deserialize, Serialize};
use std::fmt;

/// Its `Display` text is the whole warning.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    pub kind: NoticeKind,
    /// Of a stale or incomplete result, only the reason.
    pub text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NoticeKind {
    /// A query that feeds the result is stopped or behind.
    Stale,
    /// A query that feeds the result has dropped rows or values.
    Incomplete,
    /// Values that do not have their column's type were read as null.
    LostValues,
    Other,
}

impl Notice {
    pub fn stale(why: impl Into<String>) -> Notice {
        Notice { kind: NoticeKind::Stale, text: why.into() }
    }

    pub fn incomplete(why: impl Into<String>) -> Notice {
        Notice { kind: NoticeKind::Incomplete, text: why.into() }
    }

    pub fn is_stale(&self) -> bool {
        self.kind == NoticeKind::Stale
    }

    /// Whether the result lacks rows or values.
    pub fn is_loss(&self) -> bool {
        matches!(self.kind, NoticeKind::Incomplete | NoticeKind::LostValues)
    }

    /// The whole warning of each.
    pub fn lines(all: &[Notice]) -> Vec<String> {
        all.iter().map(Notice::to_string).collect()
    }
}

impl From<String> for Notice {
    fn from(text: String) -> Notice {
        Notice { kind: NoticeKind::Other, text }
    }
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lead = match self.kind {
            NoticeKind::Stale => "the result may be out of date: ",
            NoticeKind::Incomplete => "the result may be incomplete: ",
            NoticeKind::LostValues | NoticeKind::Other => "",
        };
        write!(f, "{lead}{}", self.text)
    }
}
