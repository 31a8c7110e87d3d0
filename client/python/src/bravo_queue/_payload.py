"""Arguments and results as JSON that other languages read and write.

An array has arguments by position, an object has them by name, and anything else is the one argument. Null is none.
"""

import base64
import inspect
import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any

BYTES_MAX = 1 << 20
"""The most that a payload or result itself may have."""

_ENCODER = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"))


def text_of(value: object, what: str) -> str:
    """The value's JSON. TypeError if it has none."""
    try:
        text = _ENCODER.encode(value)
        if not text.isascii():
            text.encode()
    except (TypeError, ValueError, RecursionError) as error:
        raise TypeError(f"{what} must be JSON: {error}") from error
    return text


def encoded(value: object, what: str) -> str:
    """The value's JSON. TypeError if it has none, ValueError if it is too large."""
    text = text_of(value, what)
    if (size := len(text.encode())) > BYTES_MAX:
        raise ValueError(f"{what} has {size:,} bytes as JSON, and {BYTES_MAX:,} are the most: keep it as an artifact")
    return text


def copied(value: Any) -> Any:
    """A copy of JSON, for code that may change what it is given."""
    return json.loads(json.dumps(value)) if isinstance(value, dict | list) else value


def packed(function: Callable[..., Any], args: Sequence[Any], kwargs: Mapping[str, Any]) -> str:
    """The payload of a call. TypeError if the function does not take these arguments."""
    bound = inspect.signature(function).bind(*args, **kwargs)
    if not kwargs:
        return text_of(list(args), "a job's arguments")
    if args:
        # Each has a name unless the function takes it by position alone.
        kinds = {
            parameter.kind for parameter in bound.signature.parameters.values() if parameter.name in bound.arguments
        }
        if kinds & {inspect.Parameter.POSITIONAL_ONLY, inspect.Parameter.VAR_POSITIONAL}:
            raise TypeError("a job's arguments go all by position or all by name where some have no name")
        named = [name for name in bound.arguments if name not in kwargs][: len(args)]
        kwargs = dict(zip(named, args, strict=True)) | dict(kwargs)
    return text_of(kwargs, "a job's arguments")


def unpacked(payload: Any, raw: str | None = None) -> tuple[list[Any], dict[str, Any]]:
    """The arguments that a job has as JSON, or as bytes in Base64: by position and by name."""
    if raw is not None:
        return [base64.b64decode(raw)], {}
    if payload is None:
        return [], {}
    if isinstance(payload, dict):
        return [], payload
    return (payload if isinstance(payload, list) else [payload]), {}
