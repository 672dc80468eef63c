//! The load of a global table reads its partitions in any order. So for a key that is in several,
//! it compares the records by [`RowVersion`].

use super::{Engine, InputBatch};
use crate::RowVersion;
use crate::chunk::Chunk;
use crate::ops::TableCodec;
use crate::state::spill::TieredStore;
use crate::state::{Store, rows};
use wellhead_base::Result;

impl Engine {
    /// Frees the versions. Later records replace rows as they arrive.
    pub(crate) fn end_global_load(&mut self) {
        self.global_versions.clear();
    }

    /// Drops the rows of `input` whose keys have a later record in another partition.
    pub(super) fn without_superseded(
        &mut self,
        source: usize,
        input: &InputBatch<'_>,
        rows: Chunk,
    ) -> Result<Chunk> {
        let Some((versions, origin)) =
            self.global_versions.get_mut(&source).zip(rows.origin.as_ref())
        else {
            return Ok(rows);
        };
        let versions = versions.get_or_insert_with(|| self.shared.new_store(&origin.topic));
        let keys = TableCodec::new(&rows.schema).keys(rows.key_columns(), rows.len());
        let mut keep = Vec::with_capacity(rows.len());
        for (key, offset) in keys.iter().zip(origin.offsets.iter()) {
            let time = input.times[input.offsets.partition_point(|earlier| earlier < offset)];
            let replaces = match versions.lookup(key, &mut None)? {
                Some(mut old) => RowVersion::new(time, origin.partition)
                    .replaces(RowVersion::new(old.time, rows::take_i64(&mut old.row)? as i32)),
                None => true,
            };
            if replaces {
                versions.put(key, &i64::from(origin.partition).to_be_bytes(), time);
                versions.enforce_budget()?;
            }
            keep.push(replaces);
        }
        versions.drain(&mut |_, _| {});
        rows.filter(&keep.into())
    }
}

#[cfg(test)]
mod tests {
    use crate::TestDriver;
    use crate::test_topologies::{Topology, value};

    #[test]
    fn a_global_table_has_the_latest_row_whichever_partition_is_read_first() {
        let (topology, counts) = (Topology::new("global", 1), [("b".to_owned(), 2)].into());
        let (old, new) = (value(1, "old"), value(1, "new"));
        for (latest, expected) in [(Some(new.as_bytes()), r#""w":"new""#), (None, r#""w":null"#)] {
            let mut driver =
                TestDriver::with_partitions(&topology.plan, topology.functions(), &counts).unwrap();
            driver.pipe_batch("b", 0, &[(Some(b"k1"), latest, 2)]).unwrap();
            driver.pipe_batch("b", 1, &[(Some(b"k1"), Some(old.as_bytes()), 1)]).unwrap();
            driver.pipe("a", Some(b"k"), Some(old.as_bytes()), 3).unwrap();
            let joined = String::from_utf8(driver.read("out").unwrap().value.unwrap()).unwrap();
            assert!(joined.contains(expected), "{joined}");
        }
    }
}
