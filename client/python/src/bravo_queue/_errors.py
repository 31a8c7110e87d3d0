"""What goes wrong, and what a function raises to say how its job ends."""

import asyncio

from ._duration import Duration, milliseconds


class BravoError(Exception):
    """The cluster refused a call, or no server answered.

    `code` is for programs: one of the server's error codes, or `unreachable`. `detail` is for people. `retry_after_ms`
    says when to come back, where waiting helps.
    """

    _is_turned_away = False
    """A proxy refused the call, whatever was in it."""

    def __init__(self, code: str, detail: str, retry_after_ms: int | None = None) -> None:
        super().__init__(code, detail, retry_after_ms)
        self.code = code
        self.detail = detail
        self.retry_after_ms = retry_after_ms

    def __str__(self) -> str:
        return f"{self.code}: {self.detail}"


class RunFailed(BravoError):
    """A run ended without a result: `code` is `dead` or `cancelled`, and `detail` its last error.

    For a workflow `code` is `failed` or `cancelled`. It is `payload_too_large` if the result cannot be handed over.
    """


class StepFailed(BravoError):
    """A step failed with an exception that cannot be made again from its text: `kind` is the name of its class."""

    def __init__(self, kind: str, detail: str) -> None:
        super().__init__("step_failed", f"{kind}: {detail}")
        self.args = (kind, detail)
        self.kind = kind


class Unknown(BravoError):
    """A step that must not be done twice began earlier, and was interrupted before it said how it ended."""

    def __init__(self, step: str) -> None:
        super().__init__("unknown", f"nobody knows whether step {step} was done")
        self.args = (step,)
        self.step = step


Cancelled = asyncio.CancelledError
"""What code gets at its `await` when somebody cancels its run. Steps in its clean-up are done."""


class RetryLater(Exception):
    """Raised by a function: its job is done again after the pause. This is no failure and uses up no attempt."""

    def __init__(self, pause: Duration) -> None:
        super().__init__(pause)
        self._pause_ms = milliseconds(pause)


class Fail(Exception):
    """Raised by a function: its job failed for good, and is not tried again."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
