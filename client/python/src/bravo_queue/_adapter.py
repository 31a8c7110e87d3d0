"""Dataclasses, dates and the like as JSON where pydantic is not installed, in the form that pydantic gives them."""

from __future__ import annotations

import dataclasses
import datetime
import decimal
import enum
import pathlib
import types
import typing
import uuid
from collections.abc import Mapping
from typing import Any

_TIMES = (datetime.date, datetime.time)
_TEXTS = (decimal.Decimal, uuid.UUID, pathlib.PurePath)
_LISTS = (list, tuple, set, frozenset)


class Adapter:
    """What the library uses of pydantic's TypeAdapter. It converts values, and does not check plain ones."""

    def __init__(self, hint: Any) -> None:
        self._hint = hint

    def dump_python(self, value: Any, mode: str = "json") -> Any:
        """The value as JSON has it, which is the only mode here."""
        if dataclasses.is_dataclass(value) and not isinstance(value, type):
            value = {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
        if isinstance(value, Mapping):
            return {self.dump_python(name): self.dump_python(one) for name, one in value.items()}
        if isinstance(value, _LISTS):
            return [self.dump_python(one) for one in value]
        if isinstance(value, enum.Enum):
            return value.value
        if isinstance(value, _TIMES):
            return value.isoformat().replace("+00:00", "Z")
        return str(value) if isinstance(value, _TEXTS) else value

    def validate_python(self, value: Any) -> Any:
        """The value of this type that JSON stands for. ValueError if there is none."""
        try:
            return _made(self._hint, value)
        except (TypeError, AttributeError, NameError, ArithmeticError) as error:
            raise ValueError(f"it is no {getattr(self._hint, '__name__', self._hint)}: {error}") from error


def _made(hint: Any, value: Any) -> Any:
    kind, parts = typing.get_origin(hint) or hint, typing.get_args(hint)
    if kind is typing.Annotated:
        return _made(parts[0], value)
    if kind in (typing.Union, types.UnionType):
        return _one_of(parts, value)
    if not isinstance(kind, type):
        return value
    if dataclasses.is_dataclass(kind):
        hints, given = typing.get_type_hints(kind), _checked(value, dict)
        names = [field.name for field in dataclasses.fields(kind) if field.init and field.name in given]
        return kind(**{name: _made(hints[name], given[name]) for name in names})
    if issubclass(kind, enum.Enum):
        return kind(value)
    if issubclass(kind, _TIMES):
        return kind.fromisoformat(_checked(value, str).replace("Z", "+00:00"))
    if issubclass(kind, _TEXTS):
        return kind(str(value) if kind is decimal.Decimal else _checked(value, str))
    if issubclass(kind, Mapping) and len(parts) == 2:
        name_of = int if parts[0] is int else lambda name: _made(parts[0], name)
        return {name_of(name): _made(parts[1], one) for name, one in _checked(value, dict).items()}
    if kind is tuple and parts and parts[-1] is not ...:
        return tuple(_made(part, one) for part, one in zip(parts, _checked(value, list), strict=True))
    if kind in _LISTS or (parts and isinstance(value, list)):
        items = [_made(parts[0] if parts else Any, one) for one in _checked(value, list)]
        return kind(items) if kind in _LISTS else items
    return value


def _one_of(hints: tuple[Any, ...], value: Any) -> Any:
    """A plain value stays if its type is among these. Else it is of the first one that it fits."""
    if type(value) in hints:
        return value
    for hint in hints:
        if hint not in (type(None), str, bool, int, float):
            try:
                return _made(hint, value)
            except (TypeError, ValueError, ArithmeticError):
                continue
    if type(value) is int and float in hints:
        return value
    raise TypeError(f"{value!r:.100} fits none of its types")


def _checked(value: Any, kind: type) -> Any:
    if not isinstance(value, kind):
        raise TypeError(f"{value!r:.100} is no {kind.__name__}")
    return value
