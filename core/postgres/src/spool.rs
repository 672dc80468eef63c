//! The encoded rows that a client has not taken yet: the latest in memory, and the others in a
//! temporary file. So a query gives up its slot when it has its result, however slow the client is.

use crate::error::{SqlError, SqlResult};
use crate::limits::{Budget, Reservation};
use crate::wire::Socket;
use std::fs::File;
use std::io::{self, BufReader, Cursor, Read, Seek, Write};
use wellhead_base::SqlState;

/// Has a whole message for each row.
pub struct Spool {
    pub memory: Vec<u8>,
    file: Option<File>,
    on_disk: Reservation,
    pub rows: u64,
}

impl Spool {
    pub fn new(disk: &Budget) -> Spool {
        Spool { memory: Vec::new(), file: None, on_disk: disk.empty_reservation(), rows: 0 }
    }

    pub fn has_file(&self) -> bool {
        self.file.is_some()
    }

    /// Moves the rows in memory to the file. Returns false if the files have reached their limit.
    pub fn spill(&mut self) -> SqlResult<bool> {
        if !self.on_disk.grow(self.memory.len()) {
            return Ok(false);
        }
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(tempfile::tempfile().map_err(file_error)?),
        };
        file.write_all(&self.memory).map_err(file_error)?;
        self.memory.clear();
        Ok(true)
    }

    pub fn into_reader(self) -> SqlResult<SpooledRows> {
        let memory = Cursor::new(self.memory);
        let messages: Box<dyn Read> = match self.file {
            Some(mut file) => {
                file.rewind().map_err(file_error)?;
                Box::new(BufReader::new(file).chain(memory))
            }
            None => Box::new(memory),
        };
        Ok(SpooledRows { messages, left: self.rows, _on_disk: self.on_disk })
    }
}

pub struct SpooledRows {
    messages: Box<dyn Read>,
    pub left: u64,
    _on_disk: Reservation,
}

impl SpooledRows {
    /// Sends at most `limit` rows, and returns how many.
    pub fn send(&mut self, socket: &mut Socket, limit: u64) -> SqlResult<u64> {
        let count = self.left.min(limit);
        for _ in 0..count {
            let (output, mut header) = (&mut socket.wire.output, [0; 5]);
            self.messages.read_exact(&mut header)?;
            let (start, [_, length @ ..]) = (output.len(), header);
            output.resize(start + 1 + u32::from_be_bytes(length) as usize, 0);
            output[start..start + 5].copy_from_slice(&header);
            self.messages.read_exact(&mut output[start + 5..])?;
            socket.flush_if_full()?;
        }
        self.left -= count;
        Ok(count)
    }
}

fn file_error(e: io::Error) -> SqlError {
    SqlError::new(SqlState::IoError, format!("cannot keep the result in a temporary file: {e}"))
}
