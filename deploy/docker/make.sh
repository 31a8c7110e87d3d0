#!/usr/bin/env bash
# Needs buildah, busybox-static, ca-certificates. Makes the image for `docker load`; scripts/package/make.sh calls it.
set -euo pipefail
if [ "${ARCH/arm64/aarch64}" != "$(uname -m)" ]; then
    echo "left out: the container image, which has the libraries of this machine, and the binaries are for $ARCH"
    exit
fi
sh deploy/docker/files.sh "$WORK/bin" "$WORK/THIRD-PARTY-LICENSES" "$WORK/docker/files"
# A store of its own, without the need for a registry or for overlays.
buildah() { command buildah --root "$WORK/docker/root" --runroot "$WORK/docker/run" --storage-driver vfs "$@"; }
image=localhost/bravo:$VERSION
buildah build --quiet --format docker --timestamp "$SOURCE_DATE_EPOCH" --build-context "files=$WORK/docker/files" \
    --file deploy/docker/Dockerfile --tag "$image" deploy/docker > "$WORK/docker/id"
file=$WORK/docker/image.tar
buildah push --quiet "$image" "docker-archive:$file:bravo:$VERSION"
python3 deploy/docker/repack.py "$file" | gzip --no-name "-${BRAVO_QUICK:-9}" > "$OUT/bravo-$VERSION-image-$ARCH.tar.gz"
chmod -R u+w "$WORK/docker" && rm -rf "$WORK/docker/root" "$WORK/docker/run"
