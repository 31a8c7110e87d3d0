//! Searches by filter, and bulk actions.

use std::collections::BTreeMap;

use bravo_api::proto;
use bravo_model::raw::Raw;
use bytes::Bytes;
use serde::Serialize;

use crate::client::Repeat;
use crate::net::Link;
use crate::{Client, Error, NewJob, NewWorkflow};

impl Client {
    /// Reads a page of the jobs that a filter takes. A page may be empty and have a next one.
    pub async fn search_jobs(&self, search: proto::SearchJobsRequest) -> Result<proto::ListJobsResponse, Error> {
        if search.filter.is_empty() && search.order == 0 {
            // Nodes of every version answer this.
            return self.jobs(search.list.unwrap_or_default()).await;
        }
        let send = |link: Link, request| async move { link.search().search_jobs(request).await };
        self.call(search, Repeat::Always, send).await
    }

    /// Reads a page of the workflows that a filter takes. A page may be empty and have a next one.
    pub async fn search_workflows(
        &self,
        search: proto::SearchWorkflowsRequest,
    ) -> Result<proto::ListWorkflowsResponse, Error> {
        if search.filter.is_empty() && search.order == 0 {
            return self.workflows(search.list.unwrap_or_default()).await;
        }
        let send = |link: Link, request| async move { link.search().search_workflows(request).await };
        self.call(search, Repeat::Always, send).await
    }

    /// Starts a job that cancels, retries or redrives all that a filter takes. Its progress and result are a
    /// [`BulkProgress`](crate::json::BulkProgress).
    pub async fn start_bulk(&self, mut bulk: proto::StartBulkRequest) -> Result<proto::JobStateResponse, Error> {
        if bulk.idempotency_key.is_empty() {
            bulk.idempotency_key = crate::random_id().to_string();
        }
        self.call(bulk, Repeat::Always, |link: Link, request| async move { link.search().start_bulk(request).await })
            .await
    }
}

impl NewJob {
    /// An attribute by which filters find the job: a text, number or boolean, or a list of them. It goes into the
    /// metadata, so set other metadata first.
    pub fn attribute(mut self, name: &str, value: impl Serialize) -> Result<Self, Error> {
        self.0.metadata = with_attribute(&self.0.metadata, name, &value)?;
        Ok(self)
    }
}

impl NewWorkflow {
    /// A JSON object as text, returned as it was sent.
    pub fn metadata_text(mut self, text: impl Into<Bytes>) -> Self {
        self.0.metadata = text.into();
        self
    }

    /// An attribute by which filters find the workflow; see [`NewJob::attribute`].
    pub fn attribute(mut self, name: &str, value: impl Serialize) -> Result<Self, Error> {
        self.0.metadata = with_attribute(&self.0.metadata, name, &value)?;
        Ok(self)
    }
}

fn with_attribute(metadata: &[u8], name: &str, value: &impl Serialize) -> Result<Bytes, Error> {
    fn members(text: &[u8]) -> serde_json::Result<BTreeMap<String, Raw<String>>> {
        if text.is_empty() { Ok(BTreeMap::new()) } else { serde_json::from_slice(text) }
    }
    let made = || {
        let mut all = members(metadata)?;
        let mut attributes = members(all.get("attributes").map_or("", |text| text.get()).as_bytes())?;
        attributes.insert(name.to_owned(), Raw::of(value)?);
        all.insert("attributes".to_owned(), Raw::of(&attributes)?);
        serde_json::to_vec(&all)
    };
    made().map(Bytes::from).map_err(|error| Error::Invalid(format!("attribute {name}: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_join_the_metadata_that_is_there() {
        let job = NewJob::new("q").metadata_text(r#"{"n": 1.50, "attributes": {"a": 1}}"#);
        let job = job.attribute("b", "x\"y").unwrap().attribute("tags", [1, 2]).unwrap();
        assert_eq!(job.0.metadata, r#"{"attributes":{"a":1,"b":"x\"y","tags":[1,2]},"n":1.50}"#);
        assert!(NewJob::new("q").metadata_text("[]").attribute("a", 1).is_err());
    }
}
