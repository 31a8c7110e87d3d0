"""The REST interface, as its OpenAPI document tells it."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Schema = dict[str, Any]

# What bounds a value from above, and from below.
UPPER = ("maximum", "maxLength", "maxItems")
LOWER = ("minimum", "minLength", "minItems")
# Released documents describe bytes as a list of these, which they never were.
BYTE = {"format": "uint32", "minimum": 0, "type": "integer"}


def read(page: Path) -> dict[str, Any]:
    """The document without what is for people."""
    document = json.loads(page.read_text(encoding="utf-8"))
    kept = {key: document[key] for key in ("paths", "components")}
    plain: dict[str, Any] = _without_prose(kept)
    return plain


def _without_prose(value: Any, *, names: bool = False) -> Any:
    """`names`: the keys are names of users' things, and none of them is prose."""
    if isinstance(value, list):
        return [_without_prose(item) for item in value]
    if not isinstance(value, dict):
        return value
    prose = () if names else ("description", "summary", "example", "examples", "tags", "title")
    return {key: _without_prose(item, names=key == "properties") for key, item in value.items() if key not in prose}


def broken(then: dict[str, Any], now: dict[str, Any]) -> list[str]:
    """What a program that used the interface of then would stumble over."""
    return list(_Comparison(then, now).calls())


class _Comparison:
    def __init__(self, then: dict[str, Any], now: dict[str, Any]) -> None:
        self.then, self.now = then, now
        self.seen: set[tuple[str, str, bool]] = set()

    def calls(self) -> Iterator[str]:
        for path, methods in self.then["paths"].items():
            for method, old in methods.items():
                call = f"{method.upper()} {path}"
                new = self.now["paths"].get(path, {}).get(method)
                if new is None:
                    yield f"{call} is gone"
                    continue
                yield from self._parameters(call, old, new)
                yield from self._body(call, old.get("requestBody", {}), new.get("requestBody", {}))
                yield from self._answers(call, old["responses"], new["responses"])

    def _parameters(self, call: str, old: Schema, new: Schema) -> Iterator[str]:
        def named(of: Schema, document: dict[str, Any]) -> dict[tuple[str, str], Schema]:
            every = [_resolved(parameter, document) for parameter in of.get("parameters", [])]
            return {(parameter["in"], parameter["name"]): parameter for parameter in every}

        before, after = named(old, self.then), named(new, self.now)
        for key, parameter in after.items():
            if parameter.get("required") and not before.get(key, {}).get("required"):
                yield f"{call} demands {key[1]}"
        for key, parameter in before.items():
            if key not in after:
                yield f"{call}: the parameter {key[1]} is gone"
            else:
                yield from self._schema(f"{call} {key[1]}", parameter["schema"], after[key]["schema"], sent=True)

    def _body(self, call: str, old: Schema, new: Schema) -> Iterator[str]:
        if new.get("required") and not old.get("required"):
            yield f"{call} demands a body"
        yield from self._contents(f"{call}: body", old, new, sent=True)

    def _answers(self, call: str, old: Schema, new: Schema) -> Iterator[str]:
        for status, answer in old.items():
            before = _resolved(answer, self.then)
            if status not in new:
                yield f"{call}: {status} is gone"
            else:
                yield from self._contents(f"{call}: {status}", before, _resolved(new[status], self.now), sent=False)

    def _contents(self, place: str, old: Schema, new: Schema, *, sent: bool) -> Iterator[str]:
        for kind, content in old.get("content", {}).items():
            if content.get("schema", {}).get("items") == BYTE and new.get("content") == {
                "application/octet-stream": {}
            }:
                continue
            was_one_text = kind == "text/event-stream" and content.get("schema") == {"type": "string"}
            if was_one_text and kind in new.get("content", {}):
                # Streams were described as one text, and are by their events now. What is sent is the same.
                continue
            if kind not in new.get("content", {}):
                yield f"{place}: {kind} is gone"
            else:
                schemas = content.get("schema", {}), new["content"][kind].get("schema", {})
                yield from self._schema(place, *schemas, sent=sent)

    def _schema(self, place: str, old: Schema, new: Schema, *, sent: bool) -> Iterator[str]:
        """`sent`: by the program, which may go on sending what it sent; else it may rely on what it was answered."""
        names = old.get("$ref", ""), new.get("$ref", "")
        if names[0] and (*names, sent) in self.seen:
            return
        self.seen.add((*names, sent))
        old, new = _resolved(old, self.then), _resolved(new, self.now)
        wider, narrower = (new, old) if sent else (old, new)
        if not _takes(_types(wider), _types(narrower), may_grow=not sent):
            yield f"{place} was {sorted(_types(old))}, is {sorted(_types(new))}"
        if sent:
            yield from _bounds(place, old, new)
        missing = set(wider.get("required", [])) - set(narrower.get("required", []))
        if missing:
            yield f"{place}: {sorted(missing)} {'are demanded now' if sent else 'may be absent now'}"
        for name, schema in old.get("properties", {}).items():
            if name not in new.get("properties", {}):
                yield f"{place}: {name} is gone"
            else:
                yield from self._schema(f"{place}.{name}", schema, new["properties"][name], sent=sent)
        if "items" in old and "items" in new:
            yield from self._schema(f"{place}[]", old["items"], new["items"], sent=sent)
        for kind in ("anyOf", "oneOf", "allOf"):
            for before, after in zip(_choices(old, kind), _choices(new, kind), strict=False):
                yield from self._schema(place, before, after, sent=sent)


def _resolved(schema: Schema, document: dict[str, Any]) -> Schema:
    while "$ref" in schema:
        found: Any = document
        for part in schema["$ref"].removeprefix("#/").split("/"):
            found = found[part.replace("~1", "/")]
        schema = found
    only = schema.get("oneOf", [])
    return _resolved(only[0], document) if len(only) == 1 else schema


def _choices(schema: Schema, kind: str) -> list[Schema]:
    """Null comes last: where it stands means nothing."""
    return sorted(schema.get(kind, []), key=lambda choice: choice.get("type") == "null")


def _takes(wider: set[str], narrower: set[str], *, may_grow: bool) -> bool:
    """Whether the one takes all that the other does. Lists of words in answers `may_grow`: programs are told to expect that."""
    are_words = all(kind.startswith('"') or kind == "null" for kind in wider | narrower)
    return not wider or (may_grow and are_words) or (bool(narrower) and narrower <= wider)


def _types(schema: Schema) -> set[str]:
    """The values that a schema takes, as far as names tell them; none, if it takes all."""
    if "enum" in schema:
        return {json.dumps(value) for value in schema["enum"]}
    kinds = schema.get("type", [])
    return set([kinds] if isinstance(kinds, str) else kinds)


def _bounds(place: str, old: Schema, new: Schema) -> Iterator[str]:
    for bound in UPPER:
        if bound in new and new[bound] < old.get(bound, float("inf")):
            yield f"{place}: {bound} was {old.get(bound)}, is {new[bound]}"
    for bound in LOWER:
        if new.get(bound, 0) > old.get(bound, 0):
            yield f"{place}: {bound} was {old.get(bound)}, is {new[bound]}"
