#!/usr/bin/env bash
# Needs GNU tar. Makes the archive with the programs; scripts/package/make.sh calls it.
set -euo pipefail
name=bravo-$VERSION-linux-$ARCH
folder=$WORK/archives/$name
install -D -t "$folder" "$WORK"/bin/*
install -m 0644 -t "$folder" deploy/archives/README.md deploy/bravod.toml LICENSE "$WORK"/{THIRD-PARTY-LICENSES,bravo.cdx.json}
install -D -m 0644 -t "$folder/systemd" deploy/systemd/*
install -D -m 0644 -t "$folder/prometheus" deploy/prometheus/*.yml
install -D -m 0644 -t "$folder/grafana" deploy/grafana/bravo.json
install -D -m 0644 -t "$folder/docs" docs/*.md
tar --create --directory "$WORK/archives" --sort=name --format=ustar --mtime="@$SOURCE_DATE_EPOCH" \
    --owner=0 --group=0 --numeric-owner "$name" | gzip --no-name "-${BRAVO_QUICK:-9}" > "$OUT/$name.tar.gz"
