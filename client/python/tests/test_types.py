"""Models, dataclasses and the like as arguments and results."""

import datetime
import decimal
import enum
import os
import subprocess
import sys
import uuid
from dataclasses import dataclass, field, replace

import pytest
from pydantic import BaseModel, Field

from bravo_queue import App
from bravo_queue._types import Types

pytestmark = pytest.mark.anyio


class Order(BaseModel):
    """What a shop sells."""

    id: uuid.UUID
    day: datetime.date = datetime.date(2026, 1, 1)


@dataclass
class Bill:
    """What it costs."""

    order: Order
    cents: int


async def test_models_and_dataclasses_reach_steps_workers_and_callers_as_they_are() -> None:
    app = App()

    @app.task
    async def price(order: Order, *, sizes: set[int]) -> Bill:
        assert isinstance(order, Order) and isinstance(sizes, set)
        return Bill(order, len(sizes))

    @app.task
    async def main(orders: list[Order], more: Bill | None = None) -> list[Bill]:
        here = await price(orders[0], sizes={1, 2})
        return [here, await price.run(orders[1], sizes={3}), *([more] if more else [])]

    first, second = Order(id=uuid.uuid4()), Order(id=uuid.uuid4(), day=datetime.date(2026, 12, 24))
    async with app.test(replay=True):
        bills = await main.run([first, second], more=Bill(first, 7))
    assert bills == [Bill(first, 2), Bill(second, 1), Bill(first, 7)]


async def test_arguments_that_do_not_fit_their_type_are_a_clear_failure() -> None:
    app = App()

    @app.task(retries=0)
    async def price(order: Order) -> int:
        return 1

    async with app.test():
        run = await app._cluster().call("POST", "/api/v1/jobs", '{"queue": "price", "payload": {"order": {"id": 1}}}')
        job = await app._cluster().call("GET", f"/api/v1/jobs/{run['jobs'][0]['id']}?wait_ms=1")
    assert job["state"] == "dead" and "UUID" in job["error"]


def test_functions_of_plain_json_are_left_alone() -> None:
    def plain(a: int, b: "list[dict[str, float | None]]", *rest: str) -> "Unknown":  # type: ignore[name-defined]  # noqa: F821
        pass

    def made(day: datetime.date, *days: datetime.date, **named: datetime.date) -> None:
        pass

    assert Types(plain).made(["text", 2], {}) == (["text", 2], {})
    day = datetime.date(2026, 1, 2)
    assert Types(made).plain([day, day], {"x": day}) == (["2026-01-02"] * 2, {"x": "2026-01-02"})
    assert Types(made).made(["2026-01-02"] * 2, {"x": "2026-01-02"}) == ([day, day], {"x": day})


class Size(enum.Enum):
    """Of a parcel."""

    SMALL = "s"


@dataclass(frozen=True)
class Parcel:
    """Has nothing of pydantic's."""

    size: Size
    id: uuid.UUID
    price: decimal.Decimal
    sent: datetime.datetime | None = None
    inner: "list[Parcel]" = field(default_factory=list)
    place: tuple[int, datetime.date] | str = "nowhere"
    marks: dict[int, frozenset[str]] = field(default_factory=dict)


NOON = datetime.datetime(2026, 1, 2, 12, tzinfo=datetime.timezone.utc)
SMALL = Parcel(Size.SMALL, uuid.UUID(int=1), decimal.Decimal("1.50"))
PARCEL = replace(SMALL, sent=NOON, inner=[SMALL], place=(3, NOON.date()), marks={7: frozenset("abcdefgh")})


async def pack(parcel: Parcel) -> list[Parcel]:
    assert parcel == PARCEL
    return [parcel, *parcel.inner]


async def test_dataclasses_need_no_pydantic(monkeypatch: pytest.MonkeyPatch) -> None:
    expected = Types(pack).written([PARCEL]), Types(pack).canonical([PARCEL], {})
    monkeypatch.setitem(sys.modules, "pydantic", None)
    assert (Types(pack).written([PARCEL]), Types(pack).canonical([PARCEL], {})) == expected
    app = App()
    packed = app.task(pack)

    @app.task
    async def main(parcel: Parcel) -> list[Parcel]:
        return await packed(parcel) + await packed.run(parcel)

    async with app.test(replay=True):
        assert await main.run(PARCEL) == [PARCEL, SMALL] * 2
    (plain,), _ = Types(pack).plain([SMALL], {})
    misfits: list[object] = [7, {}, plain | {"size": "xl"}, plain | {"price": "much"}, plain | {"sent": 1}]
    for wrong in misfits:
        with pytest.raises(ValueError):
            Types(pack).made([wrong], {})


def test_a_step_that_takes_a_set_has_the_same_key_in_each_process() -> None:
    code = "from test_types import *; print(Types(pack).canonical([PARCEL], {}))"

    def key(seed: str) -> bytes:
        environment = os.environ | {"PYTHONHASHSEED": seed, "PYTHONPATH": os.pathsep.join(sys.path)}
        return subprocess.check_output([sys.executable, "-c", code], env=environment)

    assert key("1") == key("2")


class Account(BaseModel):
    credit_limit: int = Field(default=0, alias="creditLimit")


async def test_fields_with_an_alias_keep_their_values() -> None:
    app = App()

    @app.task
    async def same(account: Account) -> Account:
        return account

    async with app.test():
        assert (await same.run(Account(creditLimit=5))).credit_limit == 5
