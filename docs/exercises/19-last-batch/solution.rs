//! Solves the exercise `last-batch`: saving rows in batches of three.
//!
//! The loop saves each batch as soon as it is full. When the channel closes, the remaining rows can
//! never fill a batch, so they are saved as a smaller one.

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
    if !batch.is_empty() {
        save(batch);
    }
}
