#!/bin/bash
# Runs the flights example in Go, Python and Rust.
# usage: run.sh serve|embedded|HOST:PORT DATA BIN PYTHON FLIGHTS_GO
# serve: uses `wellhead serve`. embedded: the Rust program hosts the broker for the others.
# HOST:PORT: uses that Kafka cluster. The first two start a temporary broker on a free port.
# WELLHEAD_BIN=PATH replaces the command in BIN.
# REPLAY=1 also reads the departures back with consumer groups and by replay.
# KEEP_DATA=DIR replaces DIR with the temporary broker's data directory at the end.
set -euo pipefail
mode=$1 data=$2 bin=$3 python=$4 flights_go=$5
wellhead=${WELLHEAD_BIN:-$bin/wellhead}
here=$(cd "$(dirname "$0")" && pwd)
tmp=$(mktemp -d)
server=
finish() {
    if [ -n "$server" ]; then kill -TERM "$server" 2>/dev/null || true; wait "$server" 2>/dev/null || true; fi
    if [ -n "${KEEP_DATA:-}" ] && [ -d "$tmp/data" ]; then
        rm -rf "$KEEP_DATA" && mv "$tmp/data" "$KEEP_DATA"
    fi
    rm -rf "$tmp"
}
trap finish EXIT
case $mode in
serve) "$wellhead" serve --data "$tmp/data" --listen 127.0.0.1:0 >"$tmp/log" 2>&1 & server=$! ;;
embedded) "$bin/flights" broker "$tmp/data" >"$tmp/log" 2>&1 & server=$! ;;
*) bootstrap=$mode ;;
esac
if [ -n "$server" ]; then
    for _ in $(seq 500); do
        bootstrap=$(grep -oE '127\.0\.0\.1:[0-9]+' "$tmp/log" | head -1 || true)
        [ -n "$bootstrap" ] && break
        kill -0 "$server" 2>/dev/null || { cat "$tmp/log"; exit 1; }
        sleep 0.02
    done
fi
echo "== Go produces the departures, keyed by carrier, to $bootstrap"
"$flights_go" -bootstrap "$bootstrap" -data "$data"
echo "== Python aggregates them in windows of one day per carrier"
"$python" "$here/python/windows.py" --bootstrap "$bootstrap"
echo "== Rust reads the windows and checks them against the CSV"
"$bin/flights" windows "$bootstrap" "$data/flights.csv"
[ -n "${REPLAY:-}" ] || exit 0
echo "== Python reads the departures in a group, then by replay"
"$python" "$here/python/flights.py" --bootstrap "$bootstrap" --csv "$data/flights.csv"
echo "== Rust reads them in a group, then by replay"
"$bin/flights" read "$bootstrap" "$data/flights.csv"
