/** What stands for a provider's library: it calls the model that MODEL_URL names. */

/** The model's answer. */
export async function complete(prompt: string, idempotencyKey: string): Promise<string> {
    const headers = { "idempotency-key": idempotencyKey };
    const answer = await fetch(process.env.MODEL_URL ?? "", { method: "POST", body: prompt, headers });
    if (!answer.ok) throw new Error(`the model answered ${answer.status}`);
    return await answer.text();
}
