//! `bravo.v1.Search`.

use bravo_api::problem::status_of;
use bravo_api::proto::{self, search_server::Search};
use tonic::{Request, Response, Status};

use super::implement::implement;
use super::{Api, call_of, unary};
use crate::service::{bulk, search};

implement!(
    /// Filters and bulk actions.
    impl Search for Api {
        async fn search_jobs(
            &self,
            request: Request<proto::SearchJobsRequest>,
        ) -> Result<Response<proto::ListJobsResponse>, Status> {
            let call = call_of(&request)?;
            unary(&call, search::jobs(&self.app, &call, request.into_inner())).await
        }

        async fn search_workflows(
            &self,
            request: Request<proto::SearchWorkflowsRequest>,
        ) -> Result<Response<proto::ListWorkflowsResponse>, Status> {
            let call = call_of(&request)?;
            unary(&call, search::workflows(&self.app, &call, request.into_inner())).await
        }

        async fn start_bulk(
            &self,
            request: Request<proto::StartBulkRequest>,
        ) -> Result<Response<proto::JobStateResponse>, Status> {
            let call = call_of(&request)?;
            let message = request.into_inner();
            let call = call.keyed("/bravo.v1.Search/StartBulk", &message.idempotency_key).map_err(status_of)?;
            unary(&call, bulk::start(&self.app, &call, message)).await
        }
    }
);
