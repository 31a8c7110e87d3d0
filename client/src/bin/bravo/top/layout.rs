//! From a page to lines of the terminal's width.

use std::ops::Range;

use ratatui::style::{Color, Style};
use ratatui::text::{Line, Span};

use super::page::{Page, Section, Tone};

/// Lines that one value takes at most.
const VALUE_LINES_MAX: usize = 12;

/// A page as lines.
#[derive(Default)]
pub(super) struct Lines {
    pub(super) all: Vec<Line<'static>>,
    /// Those of the chosen row.
    pub(super) chosen: Range<usize>,
    /// Those of each table; the first one is its head.
    pub(super) tables: Vec<Range<usize>>,
}

pub(super) fn lines(page: &Page, chosen: usize, width: usize) -> Lines {
    let (mut lines, mut number) = (Lines::default(), 0);
    // The first column marks the chosen row, also where colours are off.
    let width = width.saturating_sub(1);
    for section in &page.sections {
        lines.all.extend((!lines.all.is_empty()).then(Line::default));
        let (first, columns) = (lines.all.len(), Columns::of(section, width));
        if !section.head.is_empty() {
            lines.all.push(Line::styled(format!(" {}", columns.join(&section.head)), Style::new().bold()));
            lines.tables.push(first..first + 1 + section.rows.len());
        }
        for row in &section.rows {
            let texts = match row.cells.as_slice() {
                [sentence] => vec![fit(sentence, width)],
                [name, value] if section.head.is_empty() => columns.field(name, value),
                cells => vec![columns.join(cells)],
            };
            let (mut mark, mut style) = (' ', style(row.tone));
            if number == chosen {
                (mark, style) = ('>', style.reversed());
                lines.chosen = lines.all.len()..lines.all.len() + texts.len();
            }
            lines.all.extend(texts.iter().map(|text| Line::styled(format!("{mark}{text}"), style)));
            number += 1;
        }
    }
    lines
}

pub(super) fn style(tone: Tone) -> Style {
    match tone {
        Tone::Plain => Style::new(),
        Tone::Held => Style::new().fg(Color::Yellow),
        Tone::Bad => Style::new().fg(Color::Red),
    }
}

struct Columns {
    widths: Vec<usize>,
    gap: usize,
}

impl Columns {
    /// Where room is short the gaps give way first, then the widest columns, so that numbers and ids stay whole.
    fn of(section: &Section, room: usize) -> Self {
        let mut widths: Vec<usize> = section.head.iter().map(|name| width(name)).collect();
        for row in section.rows.iter().filter(|row| row.cells.len() > 1) {
            widths.resize(widths.len().max(row.cells.len()), 0);
            for (column, cell) in widths.iter_mut().zip(&row.cells) {
                *column = width(cell).min(room).max(*column);
            }
        }
        let all = |widths: &[usize], gap: usize| widths.iter().sum::<usize>() + gap * widths.len().saturating_sub(1);
        let gap = if section.head.is_empty() || all(&widths, 2) <= room { 2 } else { 1 };
        for _ in room..all(&widths, gap) {
            if let Some(widest) = widths.iter_mut().max() {
                *widest = widest.saturating_sub(1);
            }
        }
        Self { widths, gap }
    }

    fn join(&self, cells: &[String]) -> String {
        let cells: Vec<String> = cells.iter().zip(&self.widths).map(|(cell, room)| fit(cell, *room)).collect();
        cells.join(&" ".repeat(self.gap))
    }

    fn field(&self, name: &str, value: &str) -> Vec<String> {
        let parts = wrap(value, self.widths.last().copied().unwrap_or(0), VALUE_LINES_MAX);
        let names = std::iter::once(name).chain(std::iter::repeat(""));
        names.zip(parts).map(|(name, part)| self.join(&[name.to_owned(), part])).collect()
    }
}

pub(super) fn width(text: &str) -> usize {
    Span::raw(text).width()
}

/// The longest beginning of a text that takes no more than so many columns.
fn beginning(text: &str, room: usize) -> &str {
    let mut used = 0;
    let is_over = |(_, letter): &(usize, char)| {
        used += width(letter.encode_utf8(&mut [0; 4]));
        used > room
    };
    text.char_indices().find(is_over).map_or(text, |(end, _)| &text[..end])
}

/// A text in exactly so many columns. One that is cut shows it.
pub(super) fn fit(text: &str, room: usize) -> String {
    let is_cut = width(text) > room && room > 0;
    let text = if is_cut { format!("{}…", beginning(text, room - 1)) } else { beginning(text, room).to_owned() };
    format!("{text}{}", " ".repeat(room.saturating_sub(width(&text))))
}

/// A text in up to `most` lines, broken between words where it has any.
pub(super) fn wrap(mut text: &str, room: usize, most: usize) -> Vec<String> {
    let mut lines = Vec::new();
    while lines.len() + 1 < most && width(text) > room {
        let fits = beginning(text, room);
        let (line, rest) = text.split_at(fits.rfind(' ').filter(|space| *space > 0).unwrap_or(fits.len()));
        lines.push(line.to_owned());
        text = rest.trim_start();
    }
    lines.push(fit(text, room).trim_end().to_owned());
    lines
}
