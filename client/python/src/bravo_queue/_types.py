"""Values as JSON, by the annotations of a function.

Parameters and results may be dataclasses, dates and the like. Where pydantic is installed it converts and checks them,
and its models too. For functions that take and return plain JSON, values are what JSON has.
"""

from __future__ import annotations

import dataclasses
import datetime
import decimal
import enum
import functools
import inspect
import json
import pathlib
import typing
import uuid
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from ._adapter import Adapter
from ._payload import text_of

_MADE = (datetime.date, datetime.time, datetime.timedelta, decimal.Decimal, uuid.UUID, pathlib.PurePath, set, frozenset)
# Sets of these stay as they are, since keys in journals rest on their order.
_SAME_HASH = (int, float, bool, decimal.Decimal, uuid.UUID)
_SORTED = json.JSONEncoder(sort_keys=True, ensure_ascii=False, separators=(",", ":"))


class Types:
    """What a function says of its arguments and its result."""

    def __init__(self, function: Callable[..., Any]) -> None:
        self._function = function

    @functools.cached_property
    def signature(self) -> inspect.Signature:
        """Its parameters."""
        return inspect.signature(self._function)

    def plain(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> tuple[list[Any], dict[str, Any]]:
        """Arguments as JSON has them. TypeError if the function does not take these."""
        return self._each(args, kwargs, lambda adapter, value: adapter.dump_python(value, mode="json"))

    def made(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> tuple[list[Any], dict[str, Any]]:
        """Arguments as the function wants them, of what JSON had. ValueError if they do not fit."""
        return self._each(args, kwargs, _validated)

    def canonical(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> str:
        """The same text for the same arguments, by position or by name."""
        args, kwargs = self._each(
            args, kwargs, lambda adapter, one: _in_order(adapter.dump_python(one, mode="json"), one)
        )
        if not kwargs and self._names is not None and len(args) == len(self._names):
            arguments = dict(zip(self._names, args, strict=True))
        else:
            arguments = self.signature.bind(*args, **kwargs).arguments
        try:
            return _SORTED.encode(arguments)
        except (TypeError, ValueError, RecursionError) as error:
            raise TypeError(f"a step whose arguments are not JSON needs a name, by options(key=…): {error}") from error

    def written(self, result: Any) -> str:
        """The result's JSON."""
        if (adapter := self._adapters.get("return")) is not None:
            result = adapter.dump_python(result, mode="json")
        return text_of(result, "a result")

    def read(self, result: Any) -> Any:
        """The result, of what JSON had."""
        adapter = self._adapters.get("return")
        return result if adapter is None else _validated(adapter, result)

    @functools.cached_property
    def _names(self) -> list[str] | None:
        """Those of the parameters, if each takes one argument by position. Binding such a call by hand is quicker."""
        parameters = self.signature.parameters
        return list(parameters) if all(one.kind <= one.POSITIONAL_OR_KEYWORD for one in parameters.values()) else None

    @functools.cached_property
    def _adapters(self) -> dict[str, Any]:
        """Those of parameters and of the result (`return`) that are more than JSON."""
        try:
            hints = typing.get_type_hints(self._function, include_extras=True)
        except Exception:
            # Names that only a type checker knows.
            return {}
        made = {name: hint for name, hint in hints.items() if _is_made(hint)}
        try:
            if made:
                from pydantic import TypeAdapter
        except ImportError:
            return {name: Adapter(hint) for name, hint in made.items()}
        return {name: TypeAdapter(hint) for name, hint in made.items()}

    def _each(
        self, args: Sequence[Any], kwargs: Mapping[str, Any], change: Callable[[Any, Any], Any]
    ) -> tuple[list[Any], dict[str, Any]]:
        if not self._adapters:
            return list(args), dict(kwargs)
        parameters = list(self.signature.parameters.values())
        by_position = [one.name for one in parameters if one.kind in (one.POSITIONAL_ONLY, one.POSITIONAL_OR_KEYWORD)]
        rest = {one.kind: one.name for one in parameters}

        def changed(name: str | None, value: Any) -> Any:
            adapter = self._adapters.get(name or "")
            return value if adapter is None else change(adapter, value)

        names = [*by_position, *[rest.get(inspect.Parameter.VAR_POSITIONAL)] * len(args)]
        more = rest.get(inspect.Parameter.VAR_KEYWORD)
        return (
            [changed(name, value) for name, value in zip(names, args, strict=False)],
            {name: changed(name if name in self.signature.parameters else more, kwargs[name]) for name in kwargs},
        )


def _validated(adapter: Any, value: Any) -> Any:
    """Fields are written by their names, so they are read by these too, and not by their aliases alone."""
    return adapter.validate_python(value, **_by_name(type(adapter).validate_python))


@functools.cache
def _by_name(validate: Callable[..., Any]) -> dict[str, bool]:
    """The option for that, which pydantic has since 2.11."""
    return {"by_name": True} if "by_name" in inspect.signature(validate).parameters else {}


def _in_order(plain: Any, value: Any) -> Any:
    """What JSON has of a value, with its sets sorted where their order differs from one process to the next."""
    if isinstance(value, set | frozenset) and isinstance(plain, list):
        return plain if all(type(one) in _SAME_HASH for one in value) else sorted(plain, key=_SORTED.encode)
    if isinstance(value, list | tuple) and isinstance(plain, list) and len(plain) == len(value):
        return [_in_order(*pair) for pair in zip(plain, value, strict=True)]
    if not isinstance(plain, dict):
        return plain
    if isinstance(value, Mapping) and len(plain) == len(value):
        return {name: _in_order(one, made) for (name, one), made in zip(plain.items(), value.values(), strict=True)}
    return {name: _in_order(one, getattr(value, str(name), None)) for name, one in plain.items()}


def _is_made(hint: Any) -> bool:
    """Whether a type has values that are not JSON, but can be made of it."""
    if isinstance(hint, type) and not typing.get_args(hint):
        if dataclasses.is_dataclass(hint) or hasattr(hint, "__pydantic_core_schema__"):
            return True
        return issubclass(hint, (*_MADE, enum.Enum))
    parts = typing.get_args(hint)
    return bool(parts) and any(_is_made(part) for part in (typing.get_origin(hint), *parts))
