"""Values that a job, a journal or a workflow has no room for. They are artifacts, and it has their names."""

from __future__ import annotations

import json
import uuid
from collections.abc import Iterator
from typing import Any
from urllib.parse import quote

from ._cluster import Cluster
from ._payload import BYTES_MAX, text_of

_NAMED = "$artifact"
_SIGNAL_BYTES_MAX = 256 << 10
# Members of one object that become artifacts of their own. Those that stay leave room for the names of the others.
_MEMBERS_MAX, _STAYING_BYTES_MAX = 100, BYTES_MAX // 2
# Programs hand on JSON of strangers, so a name counts only for what libraries keep.
_FOLDERS = ("arguments/", "runs/")


async def put(cluster: Cluster, project: str, path: str, text: str) -> dict[str, Any]:
    """Keeps JSON, and names where."""
    answer = await cluster.call("PUT", _url(project, path), text)
    return {"path": path, "version": answer["version"]}


async def get(cluster: Cluster, project: str, named: dict[str, Any]) -> Any:
    """What is kept there: JSON, or the bytes of a program in another language."""
    url = f"{_url(project, named['path'])}?version={named['version']}"
    return await (cluster.content(url) if named.get("bytes") else cluster.call("GET", url))


def is_large(text: str, most: int = BYTES_MAX) -> bool:
    """Whether JSON has more bytes than this."""
    return len(text) * 4 > most and len(text.encode()) > most


async def kept(cluster: Cluster, project: str, path: str, text: str) -> str:
    """An argument or a result as a job has it: the JSON itself, or the name of what is too large."""
    return json.dumps({_NAMED: await put(cluster, project, path, text)}) if is_large(text) else text


async def kept_members(cluster: Cluster, project: str, folder: str, text: str) -> str:
    """The same for JSON that expressions read: of an object only the largest members go, so the others can be read."""
    if not is_large(text):
        return text
    value = json.loads(text)
    members = {name: text_of(one, name) for name, one in value.items()} if isinstance(value, dict) else {}
    sizes = sorted(((len(one.encode()), name) for name, one in members.items()), reverse=True)
    left, largest = len(text.encode()), []
    for size, name in sizes[:_MEMBERS_MAX]:
        if left > _STAYING_BYTES_MAX:
            left -= size
            largest.append(name)
    if left > _STAYING_BYTES_MAX:
        return await kept(cluster, project, f"{folder}/all", text)
    for place, name in enumerate(largest):
        value[name] = {_NAMED: await put(cluster, project, f"{folder}/{place}", members[name])}
    return text_of(value, "an object")


async def kept_signal(cluster: Cluster, run: str, text: str) -> str:
    """The same for a signal to a run."""
    if not is_large(text, _SIGNAL_BYTES_MAX):
        return text
    job = await cluster.call("GET", f"/api/v1/jobs/{quote(run, safe='')}")
    path = f"runs/{job['id']}/signals/{uuid.uuid4()}"
    return json.dumps({_NAMED: await put(cluster, job["project_id"], path, text)})


async def whole(cluster: Cluster, project: str, value: Any, *, is_in_workflow: bool = False) -> Any:
    """The payload or result that a name stands for. In a workflow, names may also be within it."""
    if (named := _named(value)) is not None:
        return await get(cluster, project, named)
    return await whole_json(cluster, project, value) if is_in_workflow else value


async def whole_json(cluster: Cluster, project: str, value: Any) -> Any:
    """The same for JSON of a workflow, which is changed in place. Bytes are text there, or None, as small ones are."""
    top = [value]
    found = [(top, 0, named)] if (named := _named(value)) is not None else list(_names_within(value))
    for outer, place, name in found:
        outer[place] = _as_json(await get(cluster, project, name))
    return top[0]


def is_signal(run: str, value: Any) -> bool:
    """Whether a signal is a name. Strangers answer questions, so only what was kept for this run counts."""
    named = _named(value)
    return named is not None and not named.get("bytes") and named["path"].startswith(f"runs/{run}/signals/")


def _named(value: Any) -> dict[str, Any] | None:
    named = value.get(_NAMED) if isinstance(value, dict) and len(value) == 1 else None
    if not isinstance(named, dict) or named.keys() - {"bytes"} != {"path", "version"}:
        return None
    path = named["path"]
    if not isinstance(path, str) or not isinstance(named["version"], int):
        return None
    # In a URL, `..` would lead out of the folder, and out of the project.
    return named if path.startswith(_FOLDERS) and {"", ".", ".."}.isdisjoint(path.split("/")) else None


def _names_within(outer: Any) -> Iterator[tuple[Any, Any, dict[str, Any]]]:
    """Each with the list or object that has it, and its place there."""
    inside = outer.items() if isinstance(outer, dict) else enumerate(outer) if isinstance(outer, list) else ()
    for place, value in inside:
        if not isinstance(value, dict | list):
            continue
        if (named := _named(value)) is None:
            yield from _names_within(value)
        else:
            yield outer, place, named


def _as_json(value: Any) -> Any:
    try:
        return value.decode() if isinstance(value, bytes) else value
    except UnicodeDecodeError:
        return None


def _url(project: str, path: str) -> str:
    return f"/api/v1/artifacts/{quote(project, safe='')}/{quote(path)}"
