#!/bin/bash
# Lays out the build context of the container image: image.sh OUT BUILT, where BUILT holds the
# release build of the command. `make package` and the Dockerfile both call it.
set -euo pipefail
out=$(realpath -m "$1") built=$(realpath "$2")
cd "$(dirname "$0")/.."

root=$out/rootfs
install -D -m 755 "$built/wellhead" "$root/usr/bin/wellhead"
# The image has no ld.so.cache, so a compiler's own libgcc_s must lie beside libc to be found.
libraries=$(ldd "$built/wellhead")
libc=$(awk '$1 ~ /^libc[.]/ { print $3 }' <<<"$libraries")
awk '$2 == "=>" { print $3 }' <<<"$libraries" | xargs install -D -m 755 -t "$root${libc%/*}"
loader=$(awk '$1 ~ /^\// { print $1 }' <<<"$libraries")
install -D -m 755 "$loader" "$root$loader"
install -d -m 1777 "$root/tmp"
# COPY gives files to root, so the data directory has its own COPY, with --chown.
install -d -m 755 "$out/volume/data"

docs=$root/usr/share/doc/wellhead
install -D -m 644 README.md "$docs/README.md"
install -m 644 LICENSE "$docs/copyright"
install -m 644 core/console/ui/dist/licenses.txt "$docs/console-licenses.txt"
"${PYTHON:-python3}" packaging/licenses.py wellhead-cli >"$docs/rust-licenses.txt"

sed -n 's|--from=build /image/||; /^FROM scratch/,$p' Dockerfile >"$out/Dockerfile"
