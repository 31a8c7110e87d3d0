//! Large values on their way back.

use bravo_api::large::{filled_in, named, names_within};
use bravo_api::{Code, proto};
use bytes::Bytes;

use super::READ_BYTES_MAX;
use crate::{Client, Error};

impl Client {
    /// The job with its payload and result themselves, where it has names of [artifacts](Self::artifact) for them since they
    /// are above 1 MiB. A name stays if its artifact is gone.
    pub async fn whole_job(&self, mut job: proto::Job) -> Result<proto::Job, Error> {
        if let Some(payload) = &mut job.payload {
            unless_gone(self.make_whole(&job.project_id, job.workflow_id.is_some(), payload).await)?;
        }
        self.with_whole_result(job).await
    }

    /// The same for the input of a workflow and the results of its tasks.
    pub async fn whole_workflow(&self, mut workflow: proto::Workflow) -> Result<proto::Workflow, Error> {
        unless_gone(self.make_json_whole(&workflow.project_id, &mut workflow.input).await)?;
        self.with_whole_results(workflow).await
    }

    pub(crate) async fn with_whole_result(&self, mut job: proto::Job) -> Result<proto::Job, Error> {
        if let Some(result) = &mut job.result {
            unless_gone(self.make_whole(&job.project_id, job.workflow_id.is_some(), result).await)?;
        }
        Ok(job)
    }

    pub(crate) async fn with_whole_results(&self, mut workflow: proto::Workflow) -> Result<proto::Workflow, Error> {
        for task in &mut workflow.tasks {
            unless_gone(self.make_json_whole(&workflow.project_id, &mut task.result).await)?;
        }
        Ok(workflow)
    }

    /// The same for the result of one task of a workflow.
    pub(crate) async fn make_result_whole(&self, workflow: &str, result: &mut Bytes) -> Result<(), Error> {
        if named(result).is_none() && names_within(result).is_empty() {
            return Ok(());
        }
        unless_gone(self.make_json_whole(&self.workflow(workflow).await?.project_id, result).await)
    }

    /// Puts the value in the place of a payload or result that is a name. In a workflow, names may also be within it.
    pub(crate) async fn make_whole(
        &self,
        project: &str,
        is_in_workflow: bool,
        payload: &mut proto::Payload,
    ) -> Result<(), Error> {
        if !payload.json {
            return Ok(());
        }
        // Boxed, since this is rare and the futures of all callers would have its size.
        if let Some(kept) = named(&payload.data) {
            let data = Box::pin(self.load(project, &kept.path, kept.version)).await?;
            *payload = proto::Payload { data, json: !kept.bytes };
        } else if is_in_workflow {
            Box::pin(self.make_json_whole(project, &mut payload.data)).await?;
        }
        Ok(())
    }

    /// The same for JSON of a workflow. Plain bytes are text there, or null, as small ones are.
    pub(crate) async fn make_json_whole(&self, project: &str, text: &mut Bytes) -> Result<(), Error> {
        let names = named(text).map_or_else(|| names_within(text), |kept| vec![(0..text.len(), kept)]);
        let (mut values, mut bytes) = (Vec::new(), 0);
        for (place, kept) in names {
            let mut value = self.load(project, &kept.path, kept.version).await?;
            if kept.bytes {
                value = serde_json::Value::from(str::from_utf8(&value).ok()).to_string().into();
            }
            bytes += value.len();
            if bytes > READ_BYTES_MAX {
                return Err(Error::Invalid(format!("its artifacts have more than {READ_BYTES_MAX} bytes")));
            }
            values.push((place, value));
        }
        if !values.is_empty() {
            *text = filled_in(text, &values);
        }
        Ok(())
    }
}

/// A job can be looked at for longer than its artifacts are kept.
fn unless_gone(read: Result<(), Error>) -> Result<(), Error> {
    read.or_else(|error| if error.code() == Some(Code::NotFound) { Ok(()) } else { Err(error) })
}
