import { ApiError, get, path } from "../../api/http";
import { getPages } from "../../api/pages";
import type { JobAnswer, QuestionAnswer, QuestionListAnswer } from "../../api/schema";
import { SELDOM_MS, useLoad } from "../../state/load";
import { search } from "../../state/route";

/** What a run asks at the moment. */
export function useQuestions(job: JobAnswer): QuestionAnswer[] {
    const key = ["blocked", "leased"].includes(job.state) ? job.id : undefined;
    return useLoad(key, () => read(job), job.state === "blocked" ? 0 : SELDOM_MS).data ?? [];
}

async function read({ id, project_id }: JobAnswer): Promise<QuestionAnswer[]> {
    try {
        const pages = await getPages<QuestionListAnswer>(path`/jobs/${id}/questions`);
        return pages.flatMap(({ questions }) => questions);
    } catch (error) {
        if (!(error instanceof ApiError && error.status === 404)) throw error;
        // During an upgrade, a node that lacks that list may answer.
        const all = await get<QuestionListAnswer>(`/questions${search({ project_id, limit: 1_000 })}`);
        return all.questions.filter(({ job_id }) => job_id === id);
    }
}
