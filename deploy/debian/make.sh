#!/usr/bin/env bash
# Needs debhelper, help2man. Makes the Debian package; scripts/package/make.sh calls it.
set -euo pipefail
machine=$(dpkg-architecture --query DEB_HOST_ARCH 2> /dev/null || true)
if [ "$machine" != "${ARCH/x86_64/amd64}" ]; then
    echo "left out: the Debian package, which is made on Debian on a machine of its own kind ($ARCH)"
    exit
fi
source=$WORK/debian/source
mkdir -p "$source"
cp -r deploy/debian "$source/debian"
cp -r deploy/{grafana,prometheus,systemd} deploy/bravod.toml docs "$WORK"/{bin,THIRD-PARTY-LICENSES,bravo.cdx.json} "$source"
cp deploy/systemd/bravod.service "$source/debian/bravo.bravod.service"
cp deploy/systemd/bravo.sysusers.conf "$source/debian/bravo.sysusers"
cat > "$source/debian/changelog" << END
bravo ($VERSION) stable; urgency=medium

  * Bravo $VERSION.

 -- Bravo <packages@bravo-queue.invalid>  $(date --utc --rfc-email --date="@$SOURCE_DATE_EPOCH")
END
for page in bravod.8 bravo.1 bravo-agent.1; do
    program=$WORK/bin/${page%.*}
    about=$("$program" --help | head -n 1)
    help2man --no-info --section="${page##*.}" --name="${about%.}" --output="$source/debian/$page" "$program"
done
mkdir "$source/completions"
"$WORK/bin/bravo" completions bash > "$source/completions/bravo"
"$WORK/bin/bravo" completions zsh > "$source/completions/_bravo"
"$WORK/bin/bravo" completions fish > "$source/completions/bravo.fish"
cd "$source"
dpkg-buildpackage --build=binary --no-sign --root-command=fakeroot > "$WORK/debian/log" 2>&1 || { cat "$WORK/debian/log"; exit 1; }
mv "$WORK"/debian/bravo_*.deb "$OUT"
