"""What stands for a provider's library: it calls the model that MODEL_URL names."""

import os

import aiohttp


async def complete(prompt: str, idempotency_key: str) -> str:
    """The model's answer."""
    headers = {"idempotency-key": idempotency_key}
    async with aiohttp.request("POST", os.environ["MODEL_URL"], data=prompt, headers=headers) as answer:
        answer.raise_for_status()
        return await answer.text()
