/** What the frame and several views show, read once for all of them. */
import { createContext } from "preact";
import { useContext } from "preact/hooks";
import type { ApprovalListAnswer, ClusterStateAnswer, QuestionListAnswer, QueueListAnswer } from "../api/schema";
import { may, type Right } from "../api/session";
import { type Loaded, SELDOM_MS, useGet } from "./load";

interface Shared {
    queues: Loaded<QueueListAnswer>;
    cluster: Loaded<ClusterStateAnswer>;
    questions: Loaded<QuestionListAnswer>;
    approvals: Loaded<ApprovalListAnswer>;
}

export const SharedContext = createContext<Shared>({ queues: {}, cluster: {}, questions: {}, approvals: {} });

export function useShared(): Shared {
    return useContext(SharedContext);
}

export function useSharedReads(isOpen: boolean): Shared {
    const given = (right: Right, path: string) => (isOpen && may(right) ? path : undefined);
    return {
        queues: useGet(given("queue.list", "/queues?limit=1000")),
        cluster: useGet(given("cluster.read", "/cluster"), 0, SELDOM_MS),
        questions: useGet(given("run.list_questions", "/questions"), 0, SELDOM_MS),
        approvals: useGet(given("workflow.list_approvals", "/approvals"), 0, SELDOM_MS),
    };
}
