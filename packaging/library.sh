#!/bin/bash
# Builds the distributed static library: library.sh BUILT TO. Cargo emits about 2,000 objects,
# mostly unused. This merges the needed ones into one that exports only the functions of wellhead.h,
# so it can be linked alongside another Rust library. Set LD, OBJCOPY and AR when cross-compiling.
set -euo pipefail
from=$(realpath "$1") to=$(realpath -m "$2")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
nm --defined-only --extern-only "$from" 2>/dev/null | sed -n 's/.* T \(wh_.*\)/\1/p' |
    sort -u >"$work/names"
grep -q wh_version "$work/names" || { echo "$from is not the library of wellhead.h" >&2; exit 1; }
sed 's/^/--undefined=/' "$work/names" >"$work/wanted"
"${LD:-ld}" -r --gc-sections "@$work/wanted" -o "$work/wellhead.o" "$from"
# The bitcode comes from the standard library and is used only when linking with LLVM.
"${OBJCOPY:-objcopy}" --keep-global-symbols="$work/names" --strip-unneeded \
    --remove-section=.llvmbc --remove-section=.llvmcmd "$work/wellhead.o"
mkdir -p "$(dirname "$to")"
rm -f "$to"
"${AR:-ar}" rcsD "$to" "$work/wellhead.o"
