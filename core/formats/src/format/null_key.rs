//! The record key of a table's row whose key columns are all null. A compacted topic rejects
//! records without a key.

use super::Format;
use arrow_array::{Array, ArrayRef, new_null_array};
use wellhead_base::Result;
use wellhead_expr::types::Field;

/// The null key of the formats that cannot express one.
pub const NULL_KEY: &[u8] = b"\0<null>";

/// The format's own record of nulls if it reads back as nulls, and otherwise [`NULL_KEY`].
pub fn encode_null_key(format: &Format, fields: &[Field]) -> Result<Vec<u8>> {
    let nulls: Vec<ArrayRef> = fields.iter().map(|f| new_null_array(&f.ty.arrow(), 1)).collect();
    let (mut encoder, mut key) = (format.encoder(fields)?, Vec::new());
    encoder.encode(&nulls, &mut key, &mut Vec::new())?;
    if !encoder.null_is_none() && !key.is_empty() {
        let decoded = format.decoder(fields)?.decode(&[Some(&key)]);
        decoded.stop.map_or(Ok(()), Err)?;
        if decoded.bad.is_empty() && decoded.columns.iter().all(|column| column.is_null(0)) {
            return Ok(key);
        }
    }
    Ok(NULL_KEY.to_vec())
}
