//! Opens the single table in a zip archive. OS metadata is ignored, other files are reported, and
//! an archive with several tables is rejected with their names.

use crate::options::Format;
use crate::progress::{CountingReader, Progress};
use flate2::CrcReader;
use flate2::read::DeflateDecoder;
use rawzip::{CompressionMethod, RECOMMENDED_BUFFER_SIZE, ZipArchive};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};

/// Files that are named in a refusal.
const NAMED: usize = 5;

/// Whether a name ends as that of a table.
fn is_table(name: &str) -> bool {
    name.rsplit_once('.')
        .and_then(|(_, ending)| Format::of(ending))
        .is_some_and(|f| f != Format::Text)
// A workbook beside a table usually describes it.
&& !name.to_ascii_lowercase().contains(".xls")
}

/// Whether the file is an .xlsx workbook, which is a zip archive.
pub fn is_workbook(file: &File) -> bool {
    let mut buffer = vec![0; RECOMMENDED_BUFFER_SIZE];
    let archive = file.try_clone().ok().and_then(|f| ZipArchive::from_file(f, &mut buffer).ok());
    let Some(archive) = archive else { return false };
    let mut entries = archive.entries(&mut buffer);
    while let Ok(Some(entry)) = entries.next_entry() {
        if entry.file_path().as_bytes().to_ascii_lowercase().ends_with(b"workbook.xml.rels") {
            return true;
        }
    }
    false
}

/// The name and the content of the only table, and the names of what else there is.
pub fn open_single_table(
    file: File,
    progress: Progress,
) -> Result<(String, String, Box<dyn Read + Send>), String> {
    let broken = |e: rawzip::Error| format!("it is not a complete zip file: {e}");
    let mut buffer = vec![0; RECOMMENDED_BUFFER_SIZE];
    let archive = ZipArchive::from_file(file, &mut buffer).map_err(broken)?;

    let mut entries = archive.entries(&mut buffer);
    let (mut names, mut count, mut tables, mut one) = (Vec::new(), 0u64, 0u64, None);
    while let Some(entry) = entries.next_entry().map_err(broken)? {
        let name = String::from_utf8_lossy(entry.file_path().as_bytes()).into_owned();
        let hidden = name.starts_with("__MACOSX/")
            || name.rsplit('/').next().is_some_and(|n| n == ".DS_Store" || n == "Thumbs.db");
        if entry.is_dir() || hidden {
            continue;
        }
        if name == "[Content_Types].xml" || name == "META-INF/manifest.xml" {
            return Err(
                "it is an office document other than .xlsx: save it as .xlsx or CSV".to_owned()
            );
        }

        count += 1;
        let table = is_table(&name);
        tables += u64::from(table);
        if one.is_none() || (table && tables == 1) {
            one = Some((
                name.clone(),
                entry.wayfinder(),
                entry.compression_method(),
                entry.crc32(),
                entry.flags().is_encrypted(),
            ));
        }
        if names.len() < NAMED {
            names.push(name);
        }
    }

    let more = if count > NAMED as u64 { ", ..." } else { "" };
    let (name, wayfinder, method, sum, encrypted) = match one {
        None => return Err("the zip has no file in it".to_owned()),
        Some(_) if count > 1 && tables != 1 => {
            return Err(format!(
                "the zip has {count} files ({}{more}): unpack it and name the files to read",
                names.join(", ")
            ));
        }
        Some(one) => one,
    };
    names.retain(|n| *n != name);
    let beside =
        if names.is_empty() { String::new() } else { format!("{}{more}", names.join(", ")) };
    if encrypted {
        return Err("the zip needs a password: unpack it first".to_owned());
    }

    let (from, to) = archive.get_entry(wayfinder).map_err(broken)?.compressed_data_range();
    let mut file = archive.into_inner().into_inner();
    file.seek(SeekFrom::Start(from)).map_err(|e| e.to_string())?;
    let packed = CountingReader { from: file.take(to - from), progress };
    let content: Box<dyn Read + Send> = match method {
        CompressionMethod::STORE => Box::new(CrcVerifier { from: CrcReader::new(packed), sum }),
        CompressionMethod::DEFLATE => {
            Box::new(CrcVerifier { from: CrcReader::new(DeflateDecoder::new(packed)), sum })
        }
        _ => {
            return Err("the zip's compression method is not supported: unpack it first".to_owned());
        }
    };
    Ok((name, beside, content))
}

/// Verifies the content against the CRC in the zip directory.
struct CrcVerifier<R> {
    from: CrcReader<R>,
    sum: u32,
}
impl<R: Read> Read for CrcVerifier<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let n = self.from.read(out)?;
        if n == 0 && !out.is_empty() && self.from.crc().sum() != self.sum {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "the zip is damaged: the checksum does not match",
            ));
        }
        Ok(n)
    }
}
