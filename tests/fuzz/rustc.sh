#!/usr/bin/env bash
# Stands before rustc, and leaves libFuzzer's counters in Bravo's crates and the parsers alone. In other crates they
# would cost time in the build and in each run, and reward inputs for what a hash or a runtime does.
case ${CARGO_PKG_NAME:-} in
  bravo-* | croner | csv | csv-core | granit-parser | jsonschema | minijinja | postcard | serde_json) exec "$@" ;;
esac
kept=()
for argument; do
  case $argument in
    -Cpasses=sancov* | -Cllvm-args=-sanitizer-coverage*) ;;
    *) kept+=("$argument") ;;
  esac
done
exec "${kept[@]}"
