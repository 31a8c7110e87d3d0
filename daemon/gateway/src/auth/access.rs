//! What it takes to make each call. A call that has no row here is made by nobody.

use std::collections::HashMap;
use std::sync::LazyLock;

use bravo_model::key::{Role, Roles};
use bravo_model::{Code, Refusal};
use http::Method;

use super::Caller;
use crate::paths;

/// What it takes to make a call.
#[derive(Debug)]
pub(crate) struct Access {
    /// Its name, for the audit log.
    pub(crate) action: &'static str,
    /// Any of these roles will do; nobody needs one if there are none.
    any_of: Roles,
    /// Whether it concerns all projects at once, so that a caller who is bound to one may not make it.
    whole: bool,
    rest: Option<(Method, &'static str)>,
    grpc: Option<&'static str>,
}

impl Access {
    /// Whether this caller may make the call.
    pub(crate) fn check(&self, caller: &Caller) -> Result<(), Refusal> {
        if self.any_of == Roles::default() {
            return Ok(());
        }
        if !caller.roles.suffice_for(self.any_of) {
            let words: Vec<&str> = self.any_of.iter().map(Role::as_str).collect();
            let detail = format!("{}: needs the role {}", self.action, words.join(" or "));
            return Err(Refusal::new(Code::PermissionDenied, detail));
        }
        if self.whole && caller.project.is_some() {
            let detail = format!("{}: needs a key that is for all projects", self.action);
            return Err(Refusal::new(Code::PermissionDenied, detail));
        }
        Ok(())
    }

    /// Whether it is made while the cluster is being restored: there is nothing to use yet.
    pub(crate) fn is_made_while_restoring(&self) -> bool {
        self.any_of == NOBODY || self.action.starts_with("cluster.") || self.action == "caller.read"
    }

    /// Its path over gRPC.
    pub(crate) fn grpc(&self) -> Option<&'static str> {
        self.grpc
    }

    /// Whether it is noted in the audit log: what only an administrator may change.
    pub(crate) fn is_audited(&self) -> bool {
        self.any_of == ADMIN && !self.action.ends_with(".read") && !self.action.ends_with(".list")
    }
}

/// The names of all calls that take a role and that this caller may make.
pub(crate) fn allowed(caller: &Caller) -> impl Iterator<Item = &'static str> {
    TABLE.iter().filter(|access| access.any_of != NOBODY && access.check(caller).is_ok()).map(|access| access.action)
}

/// The row of a REST call, by the pattern of its route. `HEAD` is `GET`.
pub(crate) fn rest(method: &Method, route: &str) -> Option<&'static Access> {
    let method = if method == Method::HEAD { &Method::GET } else { method };
    REST.get(route)?.iter().find(|(of, _)| of == method).map(|(_, access)| *access)
}

/// The row of a gRPC call, by its path.
pub(crate) fn grpc(path: &str) -> Option<&'static Access> {
    GRPC.get(path).copied()
}

static REST: LazyLock<HashMap<&'static str, Vec<(Method, &'static Access)>>> = LazyLock::new(|| {
    let mut routes: HashMap<_, Vec<_>> = HashMap::new();
    for access in TABLE {
        if let Some((method, route)) = &access.rest {
            routes.entry(*route).or_default().push((method.clone(), access));
        }
    }
    routes
});

static GRPC: LazyLock<HashMap<&'static str, &'static Access>> =
    LazyLock::new(|| TABLE.iter().filter_map(|access| Some((access.grpc?, access))).collect());

const NOBODY: Roles = Roles::of(&[]);
const ENQUEUE: Roles = Roles::of(&[Role::Enqueue]);
const WORK: Roles = Roles::of(&[Role::Work]);
const READ: Roles = Roles::of(&[Role::Read]);
const ADMIN: Roles = Roles::ADMIN;
const MAKE: Roles = Roles::of(&[Role::Enqueue, Role::Work]);
const LOOK: Roles = Roles::of(&[Role::Enqueue, Role::Work, Role::Read]);

const GET: Method = Method::GET;
const PUT: Method = Method::PUT;
const POST: Method = Method::POST;
const DELETE: Method = Method::DELETE;
const OPTIONS: Method = Method::OPTIONS;

macro_rules! table {
    (@rest -) => { None };
    (@rest $method:ident $route:ident) => { Some(($method, paths::$route)) };
    (@grpc -) => { None };
    (@grpc $path:literal) => { Some($path) };
    (@whole all) => { true };
    (@whole own) => { false };
    ($($action:literal $roles:ident $span:ident, [$($rest:tt)+], $grpc:tt;)*) => {
        /// Action, roles, whether it concerns `all` projects or the caller's `own`, REST, gRPC.
        const TABLE: &[Access] = &[$(Access {
            action: $action,
            any_of: $roles,
            whole: table!(@whole $span),
            rest: table!(@rest $($rest)+),
            grpc: table!(@grpc $grpc),
        },)*];
    };
}

table! {
    "job.enqueue" ENQUEUE own, [POST JOBS], "/bravo.v1.Jobs/Enqueue";
    "job.enqueue_stream" ENQUEUE own, [-], "/bravo.v1.Jobs/EnqueueStream";
    "job.list" READ own, [GET JOBS], "/bravo.v1.Jobs/List";
    "job.read" LOOK own, [GET JOB], "/bravo.v1.Jobs/Get";
    "job.why" LOOK own, [GET JOB_WHY], "/bravo.v1.Jobs/Why";
    "job.cancel" ENQUEUE own, [POST JOB_CANCEL], "/bravo.v1.Jobs/Cancel";
    "job.retry" ENQUEUE own, [POST JOB_RETRY], "/bravo.v1.Jobs/Retry";
    "job.lease" WORK own, [POST QUEUE_LEASE], "/bravo.v1.Jobs/Lease";
    "job.work" WORK own, [-], "/bravo.v1.Jobs/Work";
    "job.ack" WORK own, [POST ACK], "/bravo.v1.Jobs/Ack";
    "job.nack" WORK own, [POST NACK], "/bravo.v1.Jobs/Nack";
    "job.extend" WORK own, [POST EXTEND], "/bravo.v1.Jobs/Extend";
    "job.list" READ own, [-], "/bravo.v1.Search/SearchJobs";
    "workflow.list" READ own, [-], "/bravo.v1.Search/SearchWorkflows";
    "bulk.start" ADMIN own, [POST BULK], "/bravo.v1.Search/StartBulk";

    "run.journal" WORK own, [POST JOURNALS], "/bravo.v1.Runs/Journal";
    "run.park" WORK own, [POST PARK], "/bravo.v1.Runs/Park";
    "run.spawn" WORK own, [POST JOB_CHILDREN], "/bravo.v1.Runs/Spawn";
    "run.signal" ENQUEUE own, [POST JOB_SIGNAL], "/bravo.v1.Runs/Signal";
    "run.read_journal" LOOK own, [GET JOB_JOURNAL], "/bravo.v1.Runs/ReadJournal";
    "run.list_pending" LOOK own, [GET JOB_PENDING], "/bravo.v1.Runs/ListPending";
    "run.list_questions" LOOK own, [GET QUESTIONS], "/bravo.v1.Runs/ListQuestions";
    "run.read_questions" LOOK own, [GET JOB_QUESTIONS], "/bravo.v1.Runs/ListRunQuestions";
    "run.emit" WORK own, [POST JOB_STREAM], "/bravo.v1.Streams/Emit";
    "run.follow" LOOK own, [GET JOB_STREAM], "/bravo.v1.Streams/Follow";
    "run.spawn_workflow" WORK own, [POST JOB_WORKFLOWS], "/bravo.v1.Runs/SpawnWorkflow";
    "run.link_answer" ENQUEUE own, [POST JOB_ANSWER_LINK], "/bravo.v1.Runs/MakeAnswerLink";
    "run.link_stream" LOOK own, [POST JOB_STREAM_LINK], "/bravo.v1.Runs/MakeStreamLink";
    "run.retry_from" ENQUEUE own, [-], "/bravo.v1.Runs/RetryFrom";

    "queue.list" READ own, [GET QUEUES], "/bravo.v1.Queues/List";
    "queue.read" LOOK own, [GET QUEUE], "/bravo.v1.Queues/Get";
    "queue.read_load" READ own, [GET LOAD], -;
    "queue.put" ADMIN all, [PUT QUEUE], "/bravo.v1.Queues/Put";
    "queue.delete" ADMIN all, [DELETE QUEUE], "/bravo.v1.Queues/Delete";
    "queue.pause" ADMIN all, [POST QUEUE_PAUSE], "/bravo.v1.Queues/Pause";
    "queue.resume" ADMIN all, [POST QUEUE_RESUME], "/bravo.v1.Queues/Resume";
    "queue.drain" ADMIN all, [POST QUEUE_DRAIN], "/bravo.v1.Queues/Drain";
    "queue.purge" ADMIN all, [POST QUEUE_PURGE], "/bravo.v1.Queues/Purge";
    "queue.redrive" ADMIN all, [POST QUEUE_REDRIVE], "/bravo.v1.Queues/Redrive";

    "template.list" LOOK own, [GET TEMPLATES], "/bravo.v1.Templates/List";
    "template.read" LOOK own, [GET TEMPLATE], "/bravo.v1.Templates/Get";
    "template.preview" LOOK own, [POST TEMPLATE_PREVIEW], "/bravo.v1.Templates/Preview";
    "template.put" ADMIN all, [PUT TEMPLATE], "/bravo.v1.Templates/Put";
    "template.delete" ADMIN all, [DELETE TEMPLATE], "/bravo.v1.Templates/Delete";

    "event.follow" READ own, [GET EVENTS], "/bravo.v1.Events/Watch";
    "event.follow_changes" READ own, [GET CHANGES], -;

    "schedule.list" READ own, [GET SCHEDULES], "/bravo.v1.Schedules/List";
    "schedule.read" READ own, [GET SCHEDULE], "/bravo.v1.Schedules/Get";
    "schedule.put" ADMIN own, [PUT SCHEDULE], "/bravo.v1.Schedules/Put";
    "schedule.delete" ADMIN own, [DELETE SCHEDULE], "/bravo.v1.Schedules/Delete";
    "schedule.pause" ADMIN own, [POST SCHEDULE_PAUSE], "/bravo.v1.Schedules/Pause";
    "schedule.resume" ADMIN own, [POST SCHEDULE_RESUME], "/bravo.v1.Schedules/Resume";
    "schedule.list_runs" READ own, [GET SCHEDULE_RUNS], -;
    "schedule.run" ADMIN own, [POST SCHEDULE_RUNS], -;
    "schedule.backfill" ADMIN own, [POST SCHEDULE_BACKFILL], -;

    "webhook.list" READ own, [GET WEBHOOKS], "/bravo.v1.Webhooks/List";
    "webhook.read" READ own, [GET WEBHOOK], "/bravo.v1.Webhooks/Get";
    "webhook.put" ADMIN own, [PUT WEBHOOK], "/bravo.v1.Webhooks/Put";
    "webhook.delete" ADMIN own, [DELETE WEBHOOK], "/bravo.v1.Webhooks/Delete";

    "workflow.start" ENQUEUE own, [POST WORKFLOWS], "/bravo.v1.Workflows/Start";
    "workflow.list" READ own, [GET WORKFLOWS], "/bravo.v1.Workflows/List";
    "workflow.read" LOOK own, [GET WORKFLOW], "/bravo.v1.Workflows/Get";
    "workflow.read_task" LOOK own, [GET WORKFLOW_TASK], "/bravo.v1.Workflows/GetTask";
    "workflow.list_items" LOOK own, [GET WORKFLOW_TASK_ITEMS], "/bravo.v1.Workflows/ListItems";
    "workflow.cancel" ENQUEUE own, [POST WORKFLOW_CANCEL], "/bravo.v1.Workflows/Cancel";
    "workflow.pause" ENQUEUE own, [POST WORKFLOW_PAUSE], "/bravo.v1.Workflows/Pause";
    "workflow.resume" ENQUEUE own, [POST WORKFLOW_RESUME], "/bravo.v1.Workflows/Resume";
    "workflow.retry" ENQUEUE own, [POST WORKFLOW_RETRY], "/bravo.v1.Workflows/Retry";
    "workflow.signal" ENQUEUE own, [POST WORKFLOW_SIGNAL], "/bravo.v1.Workflows/Signal";
    "workflow.add_tasks" WORK own, [POST WORKFLOW_TASKS], "/bravo.v1.Workflows/AddTasks";
    "workflow.events" LOOK own, [GET WORKFLOW_EVENTS], "/bravo.v1.Workflows/Events";
    "workflow.why" LOOK own, [GET WORKFLOW_WHY], -;
    "workflow.list_approvals" READ own, [GET APPROVALS], -;

    "artifact.list" LOOK own, [GET ARTIFACTS], -;
    "artifact.read" LOOK own, [GET ARTIFACT], -;
    "artifact.put" MAKE own, [PUT ARTIFACT], -;
    "artifact.delete" ENQUEUE own, [DELETE ARTIFACT], -;
    "lifecycle.read" READ own, [GET LIFECYCLE], -;
    "lifecycle.put" ADMIN own, [PUT LIFECYCLE], -;
    "lifecycle.delete" ADMIN own, [DELETE LIFECYCLE], -;

    "worker.list" READ all, [GET WORKERS], -;
    "cluster.read" READ all, [GET CLUSTER], "/bravo.v1.Cluster/Get";
    "cluster.digest" READ all, [GET CLUSTER_DIGEST], "/bravo.v1.Cluster/Digest";
    "cluster.full_digest" READ all, [-], "/bravo.v1.Cluster/FullDigest";
    "cluster.add_member" ADMIN all, [POST CLUSTER_MEMBERS], "/bravo.v1.Cluster/AddMember";
    "cluster.remove_member" ADMIN all, [DELETE CLUSTER_MEMBER], "/bravo.v1.Cluster/RemoveMember";
    "cluster.transfer" ADMIN all, [POST CLUSTER_TRANSFER], "/bravo.v1.Cluster/Transfer";
    "cluster.read_upgrade" READ all, [GET CLUSTER_UPGRADE], -;
    "cluster.upgrade" ADMIN all, [POST CLUSTER_UPGRADE], -;
    "placement.read" READ all, [GET PLACEMENT], "/bravo.v1.Cluster/GetPlacement";
    "placement.put" ADMIN all, [PUT PLACEMENT], "/bravo.v1.Cluster/PutPlacement";

    "cluster.resume" ADMIN all, [POST CLUSTER_RESUME], -;
    "cluster.backup" ADMIN all, [GET BACKUP], -;
    "cluster.restore" ADMIN all, [POST RESTORE], -;

    "scaling.list" READ all, [GET POOLS], "/bravo.v1.Scaling/List";
    "scaling.read" READ all, [GET POOL], "/bravo.v1.Scaling/Get";
    "scaling.put" ADMIN all, [PUT POOL], "/bravo.v1.Scaling/Put";
    "scaling.delete" ADMIN all, [DELETE POOL], "/bravo.v1.Scaling/Delete";
    "scaling.list_decisions" READ all, [GET POOL_DECISIONS], -;
    "scaling.list_forecasts" READ all, [GET POOL_FORECASTS], -;
    "scaling.read_history" READ all, [GET POOL_HISTORY], "/bravo.v1.Scaling/GetHistory";
    "scaling.put_history" ADMIN all, [PUT POOL_HISTORY], "/bravo.v1.Scaling/PutHistory";
    "scaling.list_events" READ all, [GET SCALING_EVENTS], "/bravo.v1.Scaling/ListEvents";
    "scaling.read_events" READ all, [GET POOL_EVENTS], -;
    "scaling.put_event" ADMIN all, [PUT POOL_EVENT], "/bravo.v1.Scaling/PutEvent";
    "scaling.delete_event" ADMIN all, [DELETE POOL_EVENT], "/bravo.v1.Scaling/DeleteEvent";
    "keda.is_active" READ all, [-], "/externalscaler.ExternalScaler/IsActive";
    "keda.stream_is_active" READ all, [-], "/externalscaler.ExternalScaler/StreamIsActive";
    "keda.metric_spec" READ all, [-], "/externalscaler.ExternalScaler/GetMetricSpec";
    "keda.stream_metric_spec" READ all, [-], "/externalscaler.ExternalScaler/StreamMetricSpec";
    "keda.metrics" READ all, [-], "/externalscaler.ExternalScaler/GetMetrics";

    "caller.read" LOOK own, [GET CALLER], -;
    "key.list" ADMIN own, [GET KEYS], -;
    "key.make" ADMIN own, [POST KEYS], -;
    "key.revoke" ADMIN own, [DELETE KEY], -;
    "quota.list" READ own, [GET QUOTAS], -;
    "quota.read" READ own, [GET QUOTA], -;
    "quota.put" ADMIN all, [PUT QUOTA], -;
    "quota.delete" ADMIN all, [DELETE QUOTA], -;
    "audit.list" ADMIN all, [GET AUDIT], -;

    "mcp.call" LOOK own, [POST MCP], -;
    "link.question" NOBODY own, [GET LINKED_ANSWER], -;
    "link.answer" NOBODY own, [POST LINKED_ANSWER], -;
    "link.stream" NOBODY own, [GET LINKED_STREAM], -;
    "link.preflight" NOBODY own, [OPTIONS LINKED_STREAM], -;
    "page.openapi" NOBODY own, [GET OPENAPI], -;
    "page.dashboard" NOBODY own, [GET DASHBOARD], -;
    "page.script" NOBODY own, [GET DASHBOARD_SCRIPT], -;
    "page.style" NOBODY own, [GET DASHBOARD_STYLE], -;
    "node.health" NOBODY own, [GET HEALTH], "/grpc.health.v1.Health/Check";
    "node.watch" NOBODY own, [-], "/grpc.health.v1.Health/Watch";
    "node.ready" NOBODY own, [GET READY], -;
    "node.metrics" NOBODY own, [GET METRICS], -;
    "page.reflection" NOBODY own, [-], "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo";
    "page.reflection_alpha" NOBODY own, [-], "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo";
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use bravo_api::FILE_DESCRIPTOR_SET;

    use super::*;
    use prost::Message;
    use prost_types::FileDescriptorSet;

    /// Every call that the descriptors describe.
    fn described() -> BTreeSet<String> {
        let sets = [FILE_DESCRIPTOR_SET, tonic_health::pb::FILE_DESCRIPTOR_SET];
        let files = sets.into_iter().flat_map(|set| FileDescriptorSet::decode(set).unwrap().file);
        let services = files.flat_map(|file| {
            let package = file.package().to_owned();
            file.service.into_iter().map(move |service| (package.clone(), service))
        });
        let calls = services.flat_map(|(package, service)| {
            let name = format!("/{package}.{}", service.name());
            service.method.into_iter().map(move |method| format!("{name}/{}", method.name()))
        });
        calls.collect()
    }

    #[test]
    fn every_grpc_call_has_a_row_and_the_other_way_round() {
        let rows = TABLE.iter().filter_map(|access| access.grpc);
        let rows: BTreeSet<String> = rows.filter(|path| !path.contains("reflection")).map(str::to_owned).collect();
        assert_eq!(rows, described());
    }

    #[test]
    fn every_rest_call_has_a_row_and_the_other_way_round() {
        let page: serde_json::Value = serde_json::from_str(crate::rest::openapi::text()).unwrap();
        let documented: BTreeSet<(String, String)> = page["paths"]
            .as_object()
            .unwrap()
            .iter()
            .flat_map(|(path, of)| of.as_object().unwrap().keys().map(|method| (path.clone(), method.to_uppercase())))
            .collect();
        let rows = TABLE.iter().filter_map(|access| access.rest.as_ref());
        let pages = |route: &str| {
            ["/", paths::MCP, paths::LINKED_ANSWER, paths::LINKED_STREAM].contains(&route)
                || route.starts_with("/dashboard.")
        };
        let rows: BTreeSet<(String, String)> = rows
            .filter(|(_, route)| !pages(route))
            .map(|(method, route)| (route.replace("{*", "{"), method.to_string()))
            .collect();
        assert_eq!(rows, documented);
    }

    #[test]
    fn whoever_has_no_role_may_nothing_that_takes_one() {
        let nobody = Caller { roles: Roles::default(), ..Caller::anybody() };
        for access in TABLE {
            assert_eq!(access.check(&nobody).is_ok(), access.any_of == NOBODY, "{access:?}");
        }
    }

    #[test]
    fn only_what_administrators_change_is_audited() {
        let audited = |action: &str| TABLE.iter().find(|access| access.action == action).unwrap().is_audited();
        for action in ["queue.put", "key.make", "key.revoke", "webhook.put", "cluster.transfer"] {
            assert!(audited(action), "{action}");
        }
        for action in ["job.enqueue", "key.list", "audit.list", "queue.read", "node.health"] {
            assert!(!audited(action), "{action}");
        }
    }
}
