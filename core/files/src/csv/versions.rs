//! Detects a column of version numbers, in which 1.10 is not 1.1.

/// The evidence of one column. Every value must be like `12`, `1.9` or `2024.10`.
#[derive(Clone, Debug, Default)]
pub struct Versions {
    is_ruled_out: bool,
    /// By the number before the point, a bit for each of `.1` to `.9`, and of `.10` to `.90`.
    seen: Vec<[u16; 2]>,
    /// The first value that a number would spell without its last zero.
    padded: Option<String>,
    /// The first such value whose shorter spelling occurs too.
    collision: Option<String>,
}

impl Versions {
    pub fn observe(&mut self, cell: &[u8]) {
        if self.is_ruled_out {
            return;
        }
        let cell = cell.trim_ascii();
        let digits = cell.iter().take_while(|b| b.is_ascii_digit()).count();
        let (major, minor, is_padded) = match cell.split_at(digits) {
            // A null or a word.
            ([], [] | [b'A'..=b'z', ..] | [b'-']) => return,
            ([] | [_, _, _, _, _, ..], _) => return self.is_ruled_out = true,
            (major, [b'.', minor @ b'1'..=b'9']) => (major, minor - b'0', false),
            (major, [b'.', minor @ b'1'..=b'9', b'0']) => (major, minor - b'0', true),
            (_, [] | [b'.', b'0'] | [b'.', b'0'..=b'9', b'0'..=b'9']) => return,
            _ => return self.is_ruled_out = true,
        };
        let major = major.iter().fold(0, |n, digit| 10 * n + usize::from(digit - b'0'));
        if self.seen.len() <= major {
            self.seen.resize(major + 1, [0; 2]);
        }
        let seen = &mut self.seen[major];
        seen[usize::from(is_padded)] |= 1 << minor;
        let spelling = || format!("{major}.{minor}0");
        if is_padded {
            self.padded.get_or_insert_with(spelling);
        }
        if seen[0] & seen[1] != 0 {
            self.collision.get_or_insert_with(spelling);
        }
    }

    /// A value that a number would change: another one has its shorter spelling, or the column's
    /// name says that it holds versions.
    pub fn example(&self, column: &str) -> Option<&str> {
        let name = column.to_lowercase();
        let is_named = ["version", "release"].iter().any(|word| name.ends_with(word));
        let example = if is_named { &self.padded } else { &self.collision };
        example.as_deref().filter(|_| !self.is_ruled_out)
    }
}
