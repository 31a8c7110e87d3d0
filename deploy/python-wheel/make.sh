#!/usr/bin/env bash
# Needs python3 with pip, which gets hatchling. Makes the wheels for PyPI, of the programs and of the library;
# scripts/package/make.sh calls it.
set -euo pipefail
source=$WORK/python-wheel
cp deploy/python-wheel/* LICENSE "$WORK/THIRD-PARTY-LICENSES" "$WORK/bin/bravod" "$WORK/bin/bravo" "$source"
python3 -m pip wheel --quiet --no-deps --wheel-dir "$OUT" "$source" ./client/python
