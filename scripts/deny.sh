#!/usr/bin/env bash
# Holds the dependencies to deny.toml: licences, bans and sources. With --all, as before a release, to the advisories too: they
# are a database on the internet, which CI does not reach.
# cargo-deny comes from conda-forge by micromamba; without that, the one on the PATH is taken.
set -euo pipefail
cd "$(dirname "$0")/.."
case $* in
    '' | --all) ;;
    *) echo "usage: $0 [--all]" >&2; exit 2 ;;
esac
version=0.19.0
tools=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-target}")/cargo-deny-$version
if [ ! -e "$tools/done" ] && command -v micromamba > /dev/null; then
    micromamba create --yes --quiet --prefix "$tools" --channel conda-forge "cargo-deny=$version" >&2
    touch "$tools/done"
fi
PATH=$tools/bin:$PATH
if ! command -v cargo-deny > /dev/null; then
    echo "this needs cargo-deny $version, or micromamba to bring it" >&2
    exit 1
fi

cargo-deny --locked check licenses bans sources
if [ "$*" = --all ]; then
    cargo-deny --locked check advisories
else
    echo "advisories NOT CHECKED: --all fetches them"
fi
