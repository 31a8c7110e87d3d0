//! `bravo.v1.Workflows`.

use bravo_api::problem::status_of;
use bravo_api::proto::{self, workflows_server::Workflows};
use bravo_model::Name;
use bravo_model::workflow::WorkflowId;
use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use prost::Message;
use tonic::{Request, Response, Status};

use super::implement::implement;
use super::{ANSWER_BYTES_MAX, Api, call_of, unary, unary_or_all_wrong, until_over};
use crate::call::hash;
use crate::service::follow::Follow;
use crate::service::workflows;

/// Characters that are left of an error where there is no room for all.
const ERROR_CHARS: usize = 200;

type Answered = Result<Response<proto::WorkflowStatusResponse>, Status>;

implement!(
    /// Starting, steering and reading workflows.
    impl Workflows for Api {
        type EventsStream = BoxStream<'static, Result<proto::WorkflowEvent, Status>>;

        async fn start(&self, request: Request<proto::StartWorkflowRequest>) -> Answered {
            let call = call_of(&request)?;
            let mut message = request.into_inner();
            call.caller.fill(&mut message.project_id);
            let call = call.keyed("/bravo.v1.Workflows/Start", &message.idempotency_key).map_err(status_of)?;
            let digest = hash(&[&message.encode_to_vec()]);
            unary_or_all_wrong(&call, workflows::start(&self.app, &call, message, || digest)).await
        }

        async fn get(&self, request: Request<proto::GetWorkflowRequest>) -> Result<Response<proto::Workflow>, Status> {
            let call = call_of(&request)?;
            let message = request.into_inner();
            unary(&call, async {
                let id = message.id.parse()?;
                let workflow = workflows::read(&self.app, &call, id, message.read.into(), ANSWER_BYTES_MAX).await?;
                Ok(within(workflow, ANSWER_BYTES_MAX))
            })
            .await
        }

        async fn list(
            &self,
            request: Request<proto::ListWorkflowsRequest>,
        ) -> Result<Response<proto::ListWorkflowsResponse>, Status> {
            let call = call_of(&request)?;
            let search = proto::SearchWorkflowsRequest { list: Some(request.into_inner()), ..Default::default() };
            unary(&call, crate::service::search::workflows(&self.app, &call, search)).await
        }

        async fn get_task(&self, request: Request<proto::GetTaskRequest>) -> Result<Response<proto::Task>, Status> {
            let call = call_of(&request)?;
            let message = request.into_inner();
            let task = Name::parse("task_id", &message.task_id).map_err(status_of)?;
            unary(&call, workflows::task(&self.app, &call, id(&message.id)?, task, message.read.into())).await
        }

        async fn list_items(
            &self,
            request: Request<proto::ListItemsRequest>,
        ) -> Result<Response<proto::ListItemsResponse>, Status> {
            let call = call_of(&request)?;
            unary(&call, workflows::items(&self.app, &call, request.into_inner())).await
        }

        async fn cancel(&self, request: Request<proto::WorkflowRequest>) -> Answered {
            let call = call_of(&request)?;
            unary(&call, workflows::cancel(&self.app, &call, id(&request.into_inner().id)?)).await
        }

        async fn pause(&self, request: Request<proto::WorkflowRequest>) -> Answered {
            let call = call_of(&request)?;
            unary(&call, workflows::pause(&self.app, &call, id(&request.into_inner().id)?, true)).await
        }

        async fn resume(&self, request: Request<proto::WorkflowRequest>) -> Answered {
            let call = call_of(&request)?;
            unary(&call, workflows::pause(&self.app, &call, id(&request.into_inner().id)?, false)).await
        }

        async fn retry(&self, request: Request<proto::WorkflowRequest>) -> Answered {
            let call = call_of(&request)?;
            unary(&call, workflows::retry(&self.app, &call, id(&request.into_inner().id)?, None)).await
        }

        async fn signal(&self, request: Request<proto::SignalWorkflowRequest>) -> Answered {
            let call = call_of(&request)?;
            let message = request.into_inner();
            let call = call.keyed("/bravo.v1.Workflows/Signal", &message.idempotency_key).map_err(status_of)?;
            let id = id(&message.id)?;
            unary(&call, workflows::signal(&self.app, &call, id, message.name, message.payload)).await
        }

        async fn add_tasks(&self, request: Request<proto::AddTasksRequest>) -> Answered {
            let call = call_of(&request)?;
            let message = request.into_inner();
            unary_or_all_wrong(&call, workflows::add_tasks(&self.app, &call, id(&message.id)?, message)).await
        }

        async fn events(
            &self,
            request: Request<proto::WorkflowEventsRequest>,
        ) -> Result<Response<Self::EventsStream>, Status> {
            let call = call_of(&request)?;
            let message = request.into_inner();
            let id = id(&message.id)?;
            workflows::must_be_there(&self.app, &call, id).await.map_err(status_of)?;
            let follow = Follow::start(&self.app, &call.caller, id, message.after).map_err(status_of)?;
            let events = stream::unfold(follow, |mut follow| async move { Some((follow.next().await?, follow)) });
            Ok(Response::new(until_over(self, &call, events)))
        }
    }
);

/// Leaves out results until the rest fits, the last ones first, and then the ends of errors.
fn within(mut workflow: proto::Workflow, bytes_max: usize) -> proto::Workflow {
    let mut over = workflow.encoded_len().saturating_sub(bytes_max);
    for task in workflow.tasks.iter_mut().rev().filter(|task| !task.result.is_empty()) {
        if over == 0 {
            return workflow;
        }
        over = over.saturating_sub(task.result.len());
        (task.result, task.result_left_out) = (Bytes::new(), true);
    }
    for error in workflow.tasks.iter_mut().filter_map(|task| task.error.as_mut()).take_while(|_| over > 0) {
        *error = error.chars().take(ERROR_CHARS).collect();
    }
    workflow
}

fn id(text: &str) -> Result<WorkflowId, Status> {
    text.parse().map_err(status_of)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_too_much_for_one_answer_is_left_out_and_the_tasks_stay() {
        let task = |n: u32| proto::Task {
            id: n.to_string(),
            result: vec![0; 10_000].into(),
            error: Some("é".repeat(1_000)),
            ..proto::Task::default()
        };
        let workflow = proto::Workflow { tasks: (0..100).map(task).collect(), ..proto::Workflow::default() };
        for bytes_max in [2_000_000, 500_000, 100_000] {
            let short = within(workflow.clone(), bytes_max);
            assert!(short.encoded_len() <= bytes_max, "{bytes_max}");
            assert_eq!(short.tasks.len(), 100);
            assert!(short.tasks.iter().all(|task| task.result.is_empty() == task.result_left_out));
            assert_eq!(short.tasks[0].result_left_out, bytes_max == 100_000, "the last ones go first");
        }
    }
}
