#!/usr/bin/env bash
# Succeeds if there is npm, and a Node as new as the TypeScript library asks for. Otherwise it says that WHAT is left out.
#
#   has-node.sh WHAT
set -euo pipefail
needed=$(sed -n 's/.*"node": ">=\([0-9]*\)".*/\1/p' "$(dirname "$0")/../client/typescript/package.json")
found=$(node --print process.versions.node 2> /dev/null) || found=
if command -v npm > /dev/null && [[ "${found%%.*}" -ge "$needed" ]]; then exit; fi
echo "$1 is left out: it needs Node $needed or newer with npm, from nodejs.org${found:+; this is Node $found}"
exit 1
