//! Restores the kept tables from whose rows a rebuild starts. `evolve::seeds` chooses them.

use super::reconcile::Reconciler;
use super::target::{ObservedState, TargetState};
use crate::chunk::Chunk;
use crate::run::manifest::{CommittedOffsets, Manifest};
use std::collections::BTreeSet;
use wellhead_base::{Code, Error, Result};
use wellhead_streams_engine::engine::Engine;

/// Receives rows of a node in one partition.
type OnRows<'a> = dyn FnMut(usize, i32, &Chunk) -> Result<()> + 'a;

pub struct Seeds {
    pub nodes: BTreeSet<usize>,
    kept: Engine,
}

impl Seeds {
    /// None if the rebuild has none. `migrated` has the ends of the changelogs that it has written.
    pub fn restore(
        reconciler: &Reconciler<'_>,
        observed: &ObservedState,
        target: &TargetState,
        migrated: CommittedOffsets,
    ) -> Result<Option<Seeds>> {
        let nodes = target.seeds();
        if nodes.is_empty() {
            return Ok(None);
        }

        let source_tables = observed.recorded.source_tables.clone();
        let manifest = Manifest { source_tables, ..target.manifest.clone() };
        let mut offsets = observed.committed.clone();
        offsets.extend(migrated);
        match reconciler.restore(&manifest, &offsets, &nodes.iter().copied().collect::<Vec<_>>())? {
            (kept, true) => Ok(Some(Seeds { nodes, kept })),
            _ => Err(cannot_seed("its changelog has lost records")),
        }
    }

    pub fn scan(mut self, each: &mut OnRows<'_>) -> Result<()> {
        for node in self.nodes {
            for partition in 0..self.kept.partitions()[self.kept.plan().nodes[node].subtopology] {
                if !self
                    .kept
                    .scan_table(node, partition, &mut |rows| each(node, partition, rows))?
                {
                    return Err(cannot_seed("its state cannot list them"));
                }
            }
        }
        Ok(())
    }
}

fn cannot_seed(why: &str) -> Error {
    let text = format!(
        "the edit needs the rows of an unchanged table, but {why}. The state is unchanged: undo \
         the edit"
    );
    Error::new(Code::STATE, text)
}
