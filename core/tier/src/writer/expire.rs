//! Raises an archive's start. A manifest unlists objects before they are deleted (KAFKA-15352).

use super::{Writer, WriterSettings};
use crate::manifest::{Manifest, ObjectId, Retention};
use wellhead_base::Result;
use wellhead_base::bugs::{self, Bug};

impl Writer {
    /// Deletes the chunks that are past the retention limits.
    pub async fn expire(&mut self, settings: &WriterSettings, retention: &Retention) -> Result<()> {
        let mut next = Manifest::clone(&*self.claim(settings).await?);
        let (local_bytes, mut unlisted) = (self.log.size_from(next.end), Vec::new());
        while next.has_expired(retention, local_bytes) {
            let end = next.entries[0].offsets.end;
            unlisted.extend(self.unlist_below(&mut next, end).await?);
        }
        if unlisted.is_empty() {
            return Ok(());
        }
        if bugs::on(Bug::DeletesBeforeManifest) {
            self.discard(unlisted.clone(), 0).await?;
        }
        let committed = self.commit(next, settings).await?;
        self.discard(unlisted, committed.number).await
    }

    /// Deletes the records below `offset`, which may lie beyond the archive's end.
    pub async fn raise_start(&mut self, settings: &WriterSettings, offset: i64) -> Result<()> {
        let mut next = Manifest::clone(&*self.claim(settings).await?);
        if offset <= next.start {
            return Ok(());
        }
        let unlisted = self.unlist_below(&mut next, offset).await?;
        if next.is_empty() {
            next.restart_at(offset);
        }
        // The sweep deletes them, since the request may time out at any point of the commit.
        self.needs_sweep |= !unlisted.is_empty();
        self.commit(next, settings).await.map(drop)
    }

    pub(super) async fn unlist_below(
        &self,
        next: &mut Manifest,
        offset: i64,
    ) -> Result<Vec<ObjectId>> {
        let mut unlisted = Vec::new();
        while next.start < offset && !next.is_empty() {
            unlisted.extend(next.trim_start(offset).map(|chunk| chunk.object));
            // A page that goes entirely is not read, so DeleteRecords can pass a lost one.
            while next.entries.first().is_some_and(|e| e.is_page && e.offsets.end <= offset) {
                unlisted.extend(next.trim_start(offset).map(|page| page.object));
            }
            unlisted.extend(self.unfold(next, 0).await?);
        }
        Ok(unlisted)
    }
}
