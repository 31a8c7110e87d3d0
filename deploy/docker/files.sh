#!/bin/sh
# Lays out the files of the image: files.sh BINARIES LICENSES FOLDER. The folder gets `system`, and `home` for the volume, whose
# owner the image sets.
#
# The programs with the libraries that they need, the authorities that webhooks and a cold tier of S3 trust, and busybox for
# `bravo worker --exec` and the scripts of the Helm chart. Needs Debian's busybox-static and ca-certificates;
# scripts/package/sbom.py lists the packages that files are taken from.
set -eu
binaries=$1 root=$3/system
umask 022
mkdir -p "$root/usr/bin" "$root/etc/ssl/certs" "$root/etc/bravo" "$root/tmp" "$root/var/lib" "$3/home/bravo"
chmod 1777 "$root/tmp"
chmod 0700 "$3/home/bravo"
ln -s usr/bin "$root/bin"
install -m 0755 "$binaries/bravod" "$binaries/bravo" "$binaries/bravo-agent" "$root/usr/bin"
install -m 0755 deploy/docker/start.sh "$root/usr/bin/bravo-start"

# Where the loader finds them without a cache: each at the path that it has here.
ldd "$binaries/bravod" "$binaries/bravo" "$binaries/bravo-agent" | grep -o '/[^ ]*\.so[^ ]*' | sort -u | while read -r library; do
    install -D -m 0755 "$library" "$root$library"
done

install -m 0755 "$(command -v busybox)" "$root/usr/bin/busybox"
for tool in $("$root/usr/bin/busybox" --list); do
    [ -e "$root/usr/bin/$tool" ] || ln -s busybox "$root/usr/bin/$tool"
done

install -m 0644 /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs"
echo 'hosts: files dns' > "$root/etc/nsswitch.conf"
printf 'root:x:0:0::/:/bin/sh\nbravo:x:7700:7700::/var/lib/bravo:/bin/sh\n' > "$root/etc/passwd"
printf 'root:x:0:\nbravo:x:7700:\n' > "$root/etc/group"

install -D -m 0644 -t "$root/usr/share/doc/bravo" LICENSE "$2"
mkdir "$root/usr/share/bravo"
scripts/package/sbom.sh image "$binaries/bravod" > "$root/usr/share/bravo/bravo.cdx.json"
for package in busybox-static libc6 libgcc-s1; do
    install -D -m 0644 -t "$root/usr/share/doc/$package" "/usr/share/doc/$package/copyright"
done
