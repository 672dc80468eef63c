//! Reads as much as possible of a metadata folder that may be damaged or set aside. It reads the
//! files directly, because the log refuses to load such a folder.

use super::{read_file, replay_batches, snapshots, verify_snapshot};
use std::io;
use std::path::Path;
use wellhead_base::env::{Disk, OpenMode};
use wellhead_record::Batches;
use wellhead_state::image::{ImageLoader, ImageSettings, MetadataImage};

/// The folder in which `cluster recover` keeps its input while it rewrites a data directory.
pub(crate) const STAGING: &str = "cluster-recovery.pending";

/// The newest image that could be read.
pub(crate) struct Salvaged {
    pub image: MetadataImage,
    /// The offset after its last record, and that record's epoch and time.
    pub offset: i64,
    pub epoch: i32,
    pub timestamp_ms: i64,
}

/// Replays the newest intact snapshot, then the segments and the batches of `tail`, up to the
/// first gap. None if no record can be read. Blocks on the disk.
pub(crate) fn read(
    disk: &dyn Disk,
    folder: &Path,
    tail: &[u8],
    settings: &ImageSettings,
) -> io::Result<Option<Salvaged>> {
    let mut replay = ImageLoader::for_cluster(MetadataImage::new(settings.clone()));
    let (mut offset, mut epoch, mut timestamp_ms) = (0, 0, 0);

    let mut snapshots = snapshots(disk, folder)?;
    snapshots.sort();
    for (end, path) in snapshots.iter().rev() {
        let bytes = read_file(disk, path)?;
        if verify_snapshot(&bytes).is_ok() {
            replay_batches(&bytes, 0, &mut replay).map_err(io::Error::other)?;
            let named = path.file_stem().and_then(|s| s.to_str()?.split_once('-')?.1.parse().ok());
            (offset, epoch) = (*end, named.unwrap_or(0));
            timestamp_ms = Batches::new(&bytes).flatten().next().map_or(0, |b| b.max_timestamp());
            break;
        }
    }

    let mut extend = |bytes: &[u8]| {
        for batch in Batches::new(bytes).map_while(Result::ok) {
            if batch.base_offset() == offset
                && batch.record_count() > 0
                && batch.verify_crc().is_ok()
            {
                replay_batches(batch.bytes(), 0, &mut replay).map_err(io::Error::other)?;
                (offset, epoch) = (batch.last_offset() + 1, batch.leader_epoch());
                timestamp_ms = batch.max_timestamp();
            }
        }
        io::Result::Ok(())
    };

    let mut names = if disk.exists(folder) { disk.read_dir(folder)? } else { Vec::new() };
    names.sort();
    for (name, _) in names.iter().filter(|(name, _)| name.extension().is_some_and(|e| e == "log")) {
        let file = disk.open(&folder.join(name), OpenMode::Read)?;
        // Positions within a segment have 31 bits.
        let mut bytes = vec![0; file.len()?.min(i32::MAX as u64) as usize];
        file.read_exact_at(&mut bytes, 0)?;
        extend(&bytes)?;
    }
    extend(tail)?;

    let image = replay.finish().map_err(io::Error::other)?;
    Ok((offset > 0).then_some(Salvaged { image, offset, epoch, timestamp_ms }))
}
