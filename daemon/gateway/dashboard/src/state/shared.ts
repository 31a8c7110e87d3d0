/** What the frame and several views show, read once for all of them. */
import { createContext } from "preact";
import { useContext } from "preact/hooks";
import { get } from "../api/http";
import type { ClusterStateAnswer, QuestionListAnswer, QueueListAnswer } from "../api/schema";
import { type Loaded, useGet, useLoad } from "./load";
import { sample } from "./samples";

interface Shared {
    queues: Loaded<QueueListAnswer>;
    cluster: Loaded<ClusterStateAnswer>;
    questions: Loaded<QuestionListAnswer>;
}

export const SharedContext = createContext<Shared>({ queues: {}, cluster: {}, questions: {} });

export function useShared(): Shared {
    return useContext(SharedContext);
}

export function useSharedReads(isAllowed: boolean): Shared {
    return {
        queues: useLoad(isAllowed ? "queues" : undefined, async () => {
            const page = await get<QueueListAnswer>("/queues?limit=1000");
            sample(page.queues);
            return page;
        }),
        cluster: useGet(isAllowed ? "/cluster" : undefined),
        questions: useGet(isAllowed ? "/questions" : undefined),
    };
}
