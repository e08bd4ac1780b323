//! Rows are saved to a database in batches of three, which is faster than saving each alone. When
//! the import has ended, a row or two are sometimes missing.
//!
//! Fix `save_in_batches`. Only the last batch may have fewer than three rows.

use std::mem;
use std::sync::mpsc::Receiver;

/// Saves all rows, and each full batch at once. `save` must not be called with an empty batch.
pub fn save_in_batches(rows: Receiver<u32>, mut save: impl FnMut(Vec<u32>)) {
    let mut batch = Vec::new();
    for row in rows {
        batch.push(row);
        if batch.len() == 3 {
            save(mem::take(&mut batch));
        }
    }
}
