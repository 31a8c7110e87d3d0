//! What a place shows, whatever the size of the terminal: sections of rows, and what can be done with each.

use super::action::Action;
use super::place::Place;
use crate::output::printable;

/// Characters of a cell that are kept. A payload may have a million.
const CELL_CHARS_MAX: usize = 2_000;

#[derive(Debug, Default)]
pub(super) struct Page {
    pub(super) title: String,
    pub(super) sections: Vec<Section>,
    /// What can be done with the thing that the whole page is about.
    pub(super) actions: Vec<Action>,
}

/// A table; without a head, names and their values.
#[derive(Debug)]
pub(super) struct Section {
    pub(super) head: Vec<String>,
    pub(super) rows: Vec<Row>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Tone {
    #[default]
    Plain,
    /// Somebody has stopped it, or it waits for somebody.
    Held,
    Bad,
}

/// A row with a single cell is a sentence across the table.
#[derive(Debug, Default)]
pub(super) struct Row {
    /// Finds the row again in the next page, where it may have moved.
    pub(super) key: String,
    pub(super) cells: Vec<String>,
    pub(super) tone: Tone,
    pub(super) opens: Option<Place>,
    pub(super) actions: Vec<Action>,
}

impl Page {
    pub(super) fn new(title: impl Into<String>) -> Self {
        Self { title: title.into(), ..Self::default() }
    }

    /// Adds the names that have a value.
    pub(super) fn fields<const N: usize>(mut self, fields: [(&str, Option<String>); N]) -> Self {
        let rows = fields.into_iter().filter_map(|(name, value)| Some(Row::new([name.to_owned(), value?])));
        self.sections.push(Section { head: Vec::new(), rows: rows.collect() });
        self
    }

    /// Adds a table, unless it has no rows.
    pub(super) fn table(mut self, head: &[&str], rows: impl IntoIterator<Item = Row>) -> Self {
        let rows: Vec<Row> = rows.into_iter().collect();
        if !rows.is_empty() {
            self.sections.push(Section { head: head.iter().map(|name| name.to_uppercase()).collect(), rows });
        }
        self
    }

    /// All rows from the top, each with the number of its section.
    pub(super) fn rows(&self) -> impl Iterator<Item = (usize, &Row)> {
        self.sections.iter().enumerate().flat_map(|(n, section)| section.rows.iter().map(move |row| (n, row)))
    }
}

impl Row {
    /// A row that is known by its first cell.
    pub(super) fn new(cells: impl IntoIterator<Item = String>) -> Self {
        let cells: Vec<String> = cells.into_iter().map(|cell| one_line(&cell)).collect();
        Self { key: cells.first().cloned().unwrap_or_default(), cells, ..Self::default() }
    }

    /// The row that leads to the next page of a list, if there is one.
    pub(super) fn more(next: Option<Place>) -> Option<Self> {
        next.map(|next| Self { opens: Some(next), ..Self::new(["next page".to_owned()]) })
    }
}

/// Text that stays in its line and says nothing to the terminal.
pub(super) fn one_line(text: &str) -> String {
    let end = text.char_indices().nth(CELL_CHARS_MAX).map_or(text.len(), |(end, _)| end);
    printable(&text[..end]).replace('\n', "\\n").replace('\t', " ") + if end < text.len() { "…" } else { "" }
}
