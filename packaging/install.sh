#!/bin/bash
# Installs under a prefix: install.sh PREFIX BUILT, where BUILT holds the release binaries of `make
# build`. The result is relocatable; the tarball and the .deb are built from it.
set -euo pipefail
to=$(realpath -m "$1") built=$(realpath "$2")
cd "$(dirname "$0")/.."
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -1)

install -D -m 755 "$built/wellhead" "$to/bin/wellhead"
install -D -m 755 "$built/libwellhead_c.so" "$to/lib/libwellhead.so"
"${STRIP:-strip}" --strip-unneeded "$to/lib/libwellhead.so"
packaging/library.sh "$built/libwellhead_c.a" "$to/lib/libwellhead.a"
install -D -m 644 ffi/include/wellhead.h "$to/include/wellhead.h"
mkdir -p "$to/lib/pkgconfig" "$to/share/man/man1"
for pc in wellhead.pc wellhead-static.pc; do
    sed "s|@VERSION@|$version|" "ffi/$pc.in" >"$to/lib/pkgconfig/$pc"
done

# The binary generates its completions and man pages. When cross-compiling, set WELLHEAD to a binary
# that runs on this host.
command=${WELLHEAD:-$built/wellhead}
for shell in \
    bash:bash-completion/completions/wellhead \
    zsh:zsh/site-functions/_wellhead \
    fish:fish/vendor_completions.d/wellhead.fish; do
    mkdir -p "$(dirname "$to/share/${shell#*:}")"
    "$command" completions "${shell%%:*}" >"$to/share/${shell#*:}"
done
"$command" man "$to/share/man/man1"
install -D -m 644 README.md "$to/share/doc/wellhead/README.md"
install -D -m 644 LICENSE "$to/share/doc/wellhead/copyright"
install -D -m 644 core/console/ui/dist/licenses.txt "$to/share/doc/wellhead/console-licenses.txt"
