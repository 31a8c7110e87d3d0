/** The views, in the order of the navigation. */
import type { FunctionComponent } from "preact";
import type { Right } from "../api/session";
import type { IconName } from "../ui/Icon";
import { Artifacts } from "../views/artifacts/Artifacts";
import { Audit } from "../views/Audit";
import { Cluster } from "../views/Cluster";
import { Inbox } from "../views/inbox/Inbox";
import { Job } from "../views/jobs/Job";
import { Jobs } from "../views/jobs/Jobs";
import { Keys } from "../views/Keys";
import { Overview } from "../views/overview/Overview";
import { Queue } from "../views/queues/Queue";
import { Queues } from "../views/queues/Queues";
import { Pool } from "../views/scaling/Pool";
import { Pools } from "../views/scaling/Pools";
import { Schedule } from "../views/schedules/Schedule";
import { Schedules } from "../views/schedules/Schedules";
import { Template } from "../views/templates/Template";
import { Templates } from "../views/templates/Templates";
import { Webhooks } from "../views/Webhooks";
import { Workers } from "../views/Workers";
import { Workflow } from "../views/workflows/Workflow";
import { Workflows } from "../views/workflows/Workflows";

interface View {
    /** The first part of its address, and its icon. */
    name: IconName;
    title: string;
    /** The heading of the group that begins with it. */
    group?: string;
    needs?: Right;
    All: FunctionComponent;
    /** Shows the one that the second part of the address names. */
    One?: FunctionComponent<{ id: string }>;
}

export const VIEWS: View[] = [
    { name: "overview", title: "Overview", needs: "queue.list", All: Overview },
    { name: "inbox", title: "Inbox", All: Inbox },
    { name: "queues", title: "Queues", needs: "queue.list", group: "Work", All: Queues, One: Queue },
    { name: "jobs", title: "Jobs", needs: "job.list", All: Jobs, One: Job },
    { name: "workflows", title: "Workflows", needs: "workflow.list", All: Workflows, One: Workflow },
    { name: "schedules", title: "Schedules", needs: "schedule.list", All: Schedules, One: Schedule },
    { name: "templates", title: "Templates", All: Templates, One: Template },
    { name: "artifacts", title: "Artifacts", All: Artifacts },
    { name: "webhooks", title: "Webhooks", needs: "webhook.list", All: Webhooks },
    { name: "workers", title: "Workers", group: "Operate", needs: "worker.list", All: Workers },
    { name: "scaling", title: "Scaling", needs: "scaling.list", All: Pools, One: Pool },
    { name: "cluster", title: "Cluster", needs: "cluster.read", All: Cluster },
    { name: "keys", title: "Keys", needs: "key.list", All: Keys },
    { name: "audit", title: "Audit log", needs: "audit.list", All: Audit },
];
