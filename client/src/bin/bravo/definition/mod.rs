//! Definitions from files: workflows, their tasks, templates and schedules, as JSON or as YAML.
//!
//! JSON is passed on as it was written. A file may also be what a language model answered: one block of code in Markdown,
//! with words around it.

mod form;
mod scalar;
mod yaml;

use std::path::Path;

use crate::exit::Failure;
use crate::text;

/// The definition in a file, or in standard input if it is named `-`, as JSON.
pub(crate) fn read(path: impl AsRef<Path>) -> Result<String, Failure> {
    let text = text::read(&path)?;
    form::json(text).map_err(|why| Failure::Usage(format!("{}: {why}", text::name(path.as_ref()))))
}
