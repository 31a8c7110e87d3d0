//! Options that commands share: filters of lists, and attributes of what they make.

use bravo_client::json::ListOrder;

use crate::text::pasted;

#[derive(clap::Args)]
pub(crate) struct Search {
    /// Only what a filter takes, such as 'attributes.customer = acme and finished_at > -2h'
    #[arg(long)]
    pub(crate) filter: Option<String>,
    /// Which come first: oldest or newest
    #[arg(long, value_parser = order)]
    pub(crate) order: Option<ListOrder>,
}

fn order(text: &str) -> Result<ListOrder, String> {
    serde_json::from_value(text.into()).map_err(|_| "oldest or newest".to_owned())
}

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Attributes {
    /// An attribute by which filters find it; may be repeated
    #[arg(long = "attribute", value_name = "NAME=VALUE", value_parser = attribute)]
    attributes: Vec<(String, String)>,
}

fn attribute(text: &str) -> Result<(String, String), String> {
    let text = pasted(text.to_owned());
    let pair = text.split_once('=').filter(|(name, _)| !name.is_empty());
    pair.map(|(name, value)| (name.to_owned(), value.to_owned())).ok_or_else(|| "expected NAME=VALUE".to_owned())
}

impl Attributes {
    /// Gives them to a job or workflow, one after the other.
    pub(crate) fn give<T, E>(&self, to: T, give: impl Fn(T, &str, &str) -> Result<T, E>) -> Result<T, E> {
        self.attributes.iter().try_fold(to, |to, (name, value)| give(to, name, value))
    }
}
