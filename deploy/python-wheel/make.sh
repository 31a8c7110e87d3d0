#!/usr/bin/env bash
# Needs python3 with pip, which gets hatchling. Makes the wheels for PyPI, of the programs and of the library;
# scripts/package/make.sh calls it.
set -euo pipefail
source=$WORK/python-wheel
cp deploy/python-wheel/* LICENSE "$WORK"/{THIRD-PARTY-LICENSES,bravo.cdx.json,bin/bravod,bin/bravo} "$source"
# A copy gets the bill of materials, so that the library can still be installed from a checkout, which has none.
library=$source/library
mkdir "$library"
cp -r client/python/{src,LICENSE,README.md} "$library"
sed '/^\[tool.hatch.build.targets.wheel\]$/a sbom-files = ["bravo.cdx.json"]' client/python/pyproject.toml > "$library/pyproject.toml"
scripts/package/sbom.sh python > "$library/bravo.cdx.json"
python3 -m pip wheel --quiet --no-deps --wheel-dir "$OUT" "$source" "$library"
