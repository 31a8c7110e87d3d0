"""The dashboard, held to Grafana's schema by Grafana's own library. No Grafana is run: Debian has none."""

import programs
from rules import DASHBOARD

PYTHON = str(programs.BUILT.parent / "tools/grafana-sdk/bin/python")
"""One that has the library; scripts/tools.sh makes it."""


def the_dashboard_is_what_the_library_of_grafana_builds() -> None:
    built = programs.output(PYTHON, str(DASHBOARD.with_name("make.py")))
    assert built == DASHBOARD.read_text(encoding="utf-8"), "bravo.json is out of date; make.py says how to renew it"


CASES = [the_dashboard_is_what_the_library_of_grafana_builds]
