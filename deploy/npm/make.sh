#!/usr/bin/env bash
# Needs npm. Makes the packages for npm, of the programs and of the library; scripts/package/make.sh calls it.
set -euo pipefail
if [ "$ARCH" != x86_64 ]; then
    # npm keeps one package of a name and version, whatever machine it is for.
    echo "left out: the npm package, which is for x86_64, and the binaries are for $ARCH"
    exit
fi
pack() {
    # npm keeps the modes of files, which come from the umask of the checkout.
    chmod -R a+rX .
    npm pack --silent --pack-destination "$OUT" > log
}
source=$WORK/npm
cp deploy/npm/package.json deploy/npm/README.md LICENSE "$WORK"/{THIRD-PARTY-LICENSES,bravo.cdx.json} "$source"
install -D -t "$source/bin" "$WORK/bin/bravod" "$WORK/bin/bravo"
cd "$source"
npm pkg set "version=$VERSION"
pack
cd "$OLDPWD/client/typescript"
mkdir "$source/library"
cp -r src ./*.json README.md ../../LICENSE "$source/library"
../../scripts/package/sbom.sh typescript > "$source/library/bravo.cdx.json"
cd "$source/library"
npm pkg set 'files[]=bravo.cdx.json'
npm ci --silent --no-audit --no-fund
pack
