"""Passes the present span on to jobs and workflows, if the program has OpenTelemetry's API."""

import contextlib
import contextvars
from collections.abc import Awaitable, Callable, Iterator, Mapping
from typing import Any

from ._errors import BravoError
from ._payload import text_of

try:
    from opentelemetry import context
    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

    _PROPAGATOR: TraceContextTextMapPropagator | None = TraceContextTextMapPropagator()
except ImportError:
    _PROPAGATOR = None

_METADATA_BYTES_MAX = 16 << 10
_MEMBERS = ("traceparent", "tracestate")
_OF_JOB: contextvars.ContextVar[Mapping[str, str]] = contextvars.ContextVar("bravo_trace")


def traced(fields: Mapping[str, Any], *, is_repeated: bool = False) -> Mapping[str, Any]:
    """The fields of a job or a workflow, with the present span in their metadata unless that names one or is full.

    A call that a replay may repeat under its idempotency key has to be the same each time, so it names the run's span.
    """
    span: dict[str, str] = {}
    if _PROPAGATOR is not None and not is_repeated:
        _PROPAGATOR.inject(span)
    span = span or dict(_OF_JOB.get({}))
    metadata = fields.get("metadata", {})
    if not span or "traceparent" in metadata:
        return fields
    joined = {**metadata, **span}
    if metadata and len(text_of(joined, "metadata").encode()) > _METADATA_BYTES_MAX:
        return fields
    return {**fields, "metadata": joined}


async def started(send: Callable[[Mapping[str, Any]], Awaitable[Any]], plain: Mapping[str, Any]) -> Any:
    """Starts a workflow of these fields in the present span, and gives the answer."""
    fields = traced(plain)
    try:
        return await send(fields)
    except BravoError as error:
        # Before 0.5, and until a cluster's rules are raised, workflows have no metadata.
        if fields is plain or error.code not in ("invalid_argument", "conflict"):
            raise
    return await send(plain)


@contextlib.contextmanager
def within(metadata: Mapping[str, Any]) -> Iterator[None]:
    """Makes the span that a job was started in the present one."""
    span = {name: metadata[name] for name in _MEMBERS if isinstance(metadata.get(name), str)}
    with contextlib.ExitStack() as undo:
        undo.callback(_OF_JOB.reset, _OF_JOB.set(span if "traceparent" in span else {}))
        if _PROPAGATOR is not None and "traceparent" in span:
            undo.callback(context.detach, context.attach(_PROPAGATOR.extract(span, context.get_current())))
        yield
