#!/bin/bash
# Stands for the Python by which maturin calls Zig: zig.sh -m ziglang ARGUMENT...
# Zig links by LLD, and refuses those of its options that make a wheel smaller (core/cli/build.rs).
# So it links without them and says how it did; then its LLD does the same again, with them.
set -euf -o pipefail
own=() rest=()
for word in "$@"; do
    case $word in
    -Wl,--icf=* | -Wl,--bp-*) own+=("${word#-Wl,}") ;;
    *) rest+=("$word") ;;
    esac
done
[ ${#own[@]} -gt 0 ] || exec python3 "$@"
said=$(python3 "${rest[@]}" -v 2>&1) || { echo "$said" >&2 && exit 1; }
# Its line has no quotes: a space in the path of the checkout or of a cache is an error here.
read -ra link <<<"$(grep '^ld.lld ' <<<"$said" | tail -1)"
[ ${#link[@]} -gt 0 ] || { echo "Zig did not say how it links:" "$said" >&2 && exit 1; }
exec python3 -m ziglang "${link[@]}" "${own[@]}"
