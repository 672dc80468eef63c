#!/bin/bash
# The Python package as wheels, and its source distribution: wheels.sh OUT [TARGET...]
#   wheels.sh OUT native    for machines like this one; what `make wheel` does
#   wheels.sh OUT           for x86-64 and arm64, old glibc and musl: compiles everything four times
# Zig's C compiler (from PyPI) links for other architectures and for the old glibc in a wheel's tag,
# so no container or second machine is needed. Each target has two wheels: one for CPython 3.15 and
# later, and one for free-threaded 3.15.
set -euo pipefail
mkdir -p "$1"
out=$(cd "$1" && pwd)
shift
cd "$(dirname "$0")/.."
targets=("$@")
if [ $# = 0 ]; then
    targets=({x86_64,aarch64}-unknown-linux-{gnu,musl})
fi

tools=${WELLHEAD_CACHE:-$PWD/build}/wheel-tools
test -x "$tools/bin/pip" || "${PYTHON:-python3}" -m venv "$tools"
"$tools/bin/pip" install -q maturin==1.17.3
rm -rf "$out"
mkdir -p "$out"
cd python

# maturin OPTION...: quietly, unless it fails.
maturin() {
    PATH=$tools/bin:$PATH "$tools/bin/maturin" "$@" -o "$out" >"$out/log" 2>&1 ||
        { cat "$out/log" >&2 && exit 1; }
    rm "$out/log"
}

maturin sdist
licenses=python/wellhead/licenses.txt
trap 'rm -f "$licenses"' EXIT
"$tools/bin/python" ../packaging/licenses.py wellhead-python >"$licenses"
cat ../core/console/ui/dist/licenses.txt >>"$licenses"
for target in "${targets[@]}"; do
    case $target in
    native)
        maturin build --release --locked
        continue
        ;;
    *-gnu) tag=manylinux2014 ;;
    *-musl) tag=musllinux_1_2 ;;
    *) echo "$target: only Linux wheels can be cross-compiled" >&2 && exit 1 ;;
    esac
    "$tools/bin/pip" install -q ziglang==0.17.1
    test -d "$(rustc --print sysroot)/lib/rustlib/$target/lib" || rustup target add "$target"
    cross=(build --release --locked --zig --target "$target" --compatibility "$tag")
    maturin "${cross[@]}"
    # Free-threaded Python does not support abi3 wheels. Only the extension module is recompiled.
    maturin "${cross[@]}" --interpreter python3.15t
done
ls -sh "$out"
