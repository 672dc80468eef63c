#!/bin/bash
# Gives all parts a new version: version.sh 0.2.0. It stands in Cargo.toml; what is built from there
# (the command, the C library, the Python package, packages of all kinds) tells it by itself, and the
# places that cannot are written here. tests/packages/test_version.py compares what all of them say.
set -euo pipefail
cd "$(dirname "$0")/.."
new=${1:?the new version, as 0.2.0}
[[ $new =~ ^[0-9]+\.[0-9]+\.[0-9]+(-dev)?$ ]] ||
    { echo "$new is not a version such as 0.2.0 or 0.3.0-dev" >&2; exit 1; }
sed -i -E "s/^(version = )\"[^\"]+\"/\1\"$new\"/
    s/^(wellhead[a-z-]* = .*version = )\"[^\"]+\"/\1\"$new\"/" Cargo.toml
sed -i -E "s/^(const Version = )\".+\"/\1\"$new\"/" go/kafka/version.go
for workspace in . tests/fuzz; do
    (cd "$workspace" && cargo update --quiet --offline --workspace)
done
