#!/usr/bin/env bash
# Runs sbom.py with the library that it needs, which comes from PyPI.
set -euo pipefail
cd "$(dirname "$0")/../.."
venv=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-target}")/cyclonedx
if ! cmp --silent scripts/package/requirements.txt "$venv/done"; then
    python3 -m venv --clear "$venv"
    "$venv/bin/pip" install --quiet --disable-pip-version-check --only-binary :all: --requirement scripts/package/requirements.txt >&2
    cp scripts/package/requirements.txt "$venv/done"
fi
exec "$venv/bin/python" scripts/package/sbom.py "$@"
