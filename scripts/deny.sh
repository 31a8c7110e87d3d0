#!/usr/bin/env bash
# Holds the dependencies to deny.toml: licences, bans, sources and advisories. The advisories are a database on the internet.
# Where it is out of reach, this says that they were not checked, and fails for that only with --all, as before a release.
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
# A network that drops packets would hold this for minutes.
if why=$(GIT_TERMINAL_PROMPT=0 timeout 30 cargo-deny --locked fetch db 2>&1); then
    cargo-deny --locked check --disable-fetch advisories
else
    echo "${why:-no answer in 30 s}" >&2
    echo "advisories NOT CHECKED: their database could not be fetched"
    [ "$*" != --all ]
fi
