#!/usr/bin/env bash
# Holds the Python library to its style and types, and tests it at nodes of its own. Needs Python 3.11 with venv, and the programs
# of a build in BRAVO_BIN, or target/debug. Tools come from PyPI, at the versions below. Arguments go to pytest.
set -euo pipefail
cd "$(dirname "$0")"
tools="aiohttp==3.14.5 certifi==2026.10.19.post1 httpx==0.29.0 hatchling==1.33.0 mcp==2.4.1 mypy==2.5.0 opentelemetry-api==1.46.2 pydantic==2.14.4 pydantic-ai-slim==2.85.0 pytest==9.2.0 ruff==0.17.8"
target="$(realpath -m "${CARGO_TARGET_DIR:-../../target}")"
export BRAVO_BIN="${BRAVO_BIN:-$target/debug}"
venv="$target/python-library"
if [ "$(cat "$venv/tools" 2> /dev/null)" != "$tools" ]; then
    python3 -m venv --clear "$venv"
    # shellcheck disable=SC2086 # These are words.
    "$venv/bin/pip" install --quiet --disable-pip-version-check $tools
    echo "$tools" > "$venv/tools"
fi
export PYTHONDONTWRITEBYTECODE=1
"$venv/bin/ruff" check --no-cache . ../../benches/runs
"$venv/bin/ruff" format --no-cache --check . ../../benches/runs
"$venv/bin/mypy" --cache-dir "$target/mypy"
"$venv/bin/hatchling" build -t wheel -d "$venv/wheel"
"$venv/bin/pytest" --quiet -p no:cacheprovider "$@"
