//! The sum of a view's rows, for the most part from those that its snapshot has stored.

use super::error::SnapshotError;
use super::piece::Piece;
use super::writer::Base;
use crate::state::{Frozen, RowSum};

/// The rows of a view as pieces on disk. It holds nothing of their store.
pub struct Summands(Vec<Piece>);

impl Base {
    /// The pieces of this snapshot that `view` still has, and new ones for the rest. Blocks while those are written.
    pub fn summands(&self, view: &Frozen) -> Result<Summands, SnapshotError> {
        self.pieces_of(view).map(Summands)
    }
}

impl Summands {
    /// What [`Frozen::sum_unless`] gives for the view. Only pieces without a sum are read: those that are revised, or older
    /// than sums.
    pub fn sum_unless(&self, is_needless: impl Fn() -> bool) -> Result<Option<RowSum>, SnapshotError> {
        let mut all = RowSum::default();
        for line in &self.0 {
            if let Some(sum) = line.sum {
                all += sum;
                continue;
            }
            for piece in line.unfolded()? {
                if is_needless() {
                    return Ok(None);
                }
                all += piece.sum.map_or_else(|| read(&piece), Ok)?;
            }
        }
        Ok(Some(all))
    }
}

fn read(piece: &Piece) -> Result<RowSum, SnapshotError> {
    let page = piece.page()?;
    piece.must_count(page.rows(), piece.row_count())?;
    Ok(page.keyed().map(|(key, value)| RowSum::of(key.as_slice(), value)).sum())
}
