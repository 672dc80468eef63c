//! A `.keyindex` file with three runs, edited as the input says, then read, extended and merged.
#![no_main]
use std::path::Path;
use wellhead_base::TopicId;
use wellhead_fuzz::{log_config, log_dir};
use wellhead_log::sim::SimDisk;
use wellhead_log::{AppendInfo, AppendOrigin, KeyRead, LogConfig, PartitionLog};
use wellhead_record::{BatchBuilder, BuilderOptions, NO_HEADERS, crc32c};

const KEYS: u8 = 60;
const BLOCK_BYTES: usize = 1024;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let Some((mode, edits)) = data.split_first() else { return };
    let forges_checksums = mode % 2 == 1;
    let sim = SimDisk::new();
    // The large batch gets an entry for each record.
    for value_bytes in [1, 80, 1] {
        with_log(&sim, &|log| append(log, value_bytes));
    }
    sim.damage(Path::new("/d/t-0/00000000000000000000.keyindex"), |file| {
        for edit in edits.chunks_exact(3) {
            let at = usize::from(u16::from_be_bytes([edit[0], edit[1]])) % file.len();
            let block = &mut file[at / BLOCK_BYTES * BLOCK_BYTES..][..BLOCK_BYTES];
            let before = crc32c(&block[..BLOCK_BYTES - 4]);
            block[at % BLOCK_BYTES] ^= edit[2];
            if forges_checksums {
                let (payload, checksum) = block.split_last_chunk_mut().expect("a block");
                *checksum =
                    (u32::from_be_bytes(*checksum) ^ before ^ crc32c(payload)).to_be_bytes();
            }
        }
    });
    // A forged index can hide records, but never invents one or condemns the log.
    let check = |log: &PartitionLog, expected| {
        for key in 0..KEYS {
            let read = KeyRead {
                key: &[key],
                offsets: 0..i64::MAX,
                last: (key % 2 == 1).then_some(9),
                max_bytes: usize::MAX,
                max_examined_bytes: u64::MAX,
            };
            let found = log.read_key(&read).expect("the log is intact").records;
            assert!(found == expected || forges_checksums && found < expected);
        }
    };
    with_log(&sim, &|log| {
        if mode & 2 == 0 {
            check(log, 3);
        }
        // This seals the segment.
        append(log, 80);
        check(log, 4);
    });
});

/// Closing the directory writes the memory table as a run.
fn with_log(sim: &SimDisk, work: &dyn Fn(&PartitionLog)) {
    let dir = log_dir(sim.disk()).expect("a directory");
    let config = LogConfig { key_index: true, segment_bytes: 10_000, ..log_config() };
    work(&dir.partition("t", 0, TopicId::ZERO, config).expect("a partition"));
    dir.close().expect("closed");
}

fn append(log: &PartitionLog, value_bytes: usize) {
    let (mut batch, value) = (BatchBuilder::new(BuilderOptions::default()), vec![0; value_bytes]);
    for key in 0..KEYS {
        batch.append(0, Some(&[key]), Some(&value), NO_HEADERS).expect("room");
    }
    let info = AppendInfo { leader_epoch: 0, origin: AppendOrigin::Client, now_ms: 0 };
    log.append(&mut batch.finish().expect("a batch"), info).expect("appended");
    log.flush().expect("committed");
    while log.maintain_key_index().expect("indexed") {}
}
