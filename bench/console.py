"""Measures the web console in Chromium: its first view with many topics, and a long search.

usage: console.py WELLHEAD [--topics 5000] [--records 100000000]

Needs playwright, confluent-kafka and Chromium. Prints one JSON line for each figure. The console
runs in its own process, so its memory is measured without the broker's.
"""

import argparse
import json
import re
import shutil
import statistics
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from confluent_kafka.admin import AdminClient, NewTopic
from node import Server
from playwright.sync_api import sync_playwright

CHROMIUM_FLAGS = """--disable-background-networking --disable-component-update --disable-sync
    --disable-gpu --disable-quic --no-first-run --no-proxy-server""".split()
NO_DNS = "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"
#: The time from the start of navigation to the end of the first frame with a table row.
TIMER = """window.painted = new Promise((resolve) => new MutationObserver(() => {
    if (document.querySelector("tbody tr"))
        requestAnimationFrame(() => setTimeout(() => resolve(performance.now())));
}).observe(document, { childList: true, subtree: true }))"""
BLOCK_RECORDS = 10_000


def report(figure: str, **values: object) -> None:
    print(json.dumps({"figure": figure, **values}), flush=True)


@contextmanager
def console(wellhead: str, bootstrap: str) -> Iterator[tuple[str, Path]]:
    """Yields the URL and the /proc directory of a console."""
    command = [wellhead, "console", "-b", bootstrap, "--listen", "0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout
            yield process.stdout.readline().split()[0], Path(f"/proc/{process.pid}")
        finally:
            process.terminate()


def create_topics(bootstrap: str, names: list[str], partitions: int) -> None:
    admin = AdminClient({"bootstrap.servers": bootstrap})
    for start in range(0, len(names), 500):
        topics = [NewTopic(name, partitions, 1) for name in names[start : start + 500]]
        for created in admin.create_topics(topics, request_timeout=300).values():
            created.result()


def first_view(browser: Any, wellhead: str, bootstrap: str, topics: int) -> None:
    create_topics(bootstrap, [f"topic-{n}" for n in range(topics)], 1)
    with console(wellhead, bootstrap) as (url, _):
        for figure, view in [("first_view_ms", ""), ("topic_list_ms", "#/topics")]:
            times = []
            for _run in range(7):
                with browser.new_context() as context:
                    page = context.new_page()
                    page.add_init_script(TIMER)
                    time.sleep(1)  # Chromium is still starting the window's processes.
                    page.goto(url + view, wait_until="commit")
                    times.append(round(page.evaluate("painted")))
            report(figure, topics=topics, median=statistics.median(times), runs=times)


def search(browser: Any, wellhead: str, bootstrap: str, records: int) -> None:
    """Searches a growing topic for a value that no record has."""
    create_topics(bootstrap, ["events"], 4)
    block = b"".join(b'{"n":%d,"origin":"JFK","carrier":"UA"}\n' % n for n in range(BLOCK_RECORDS))
    produce, loaded = [wellhead, "produce", "events", "-b", bootstrap, "-z", "lz4"], 0
    for size in (records // 10, records):
        with subprocess.Popen(produce, stdin=subprocess.PIPE) as producer:
            assert producer.stdin
            while loaded < size:
                producer.stdin.write(block)
                loaded += BLOCK_RECORDS
        with console(wellhead, bootstrap) as (url, proc), browser.new_context() as context:
            page, began = context.new_page(), time.monotonic()
            page.goto(f"{url}#/topic?name=events&filter=n<0")
            done = page.get_by_text(f"0 records · scanned {loaded:,} of {loaded:,}")
            done.wait_for(timeout=3_600_000)
            seconds = round(time.monotonic() - began, 1)
            peak_kib = re.findall(r"VmHWM:\s+(\d+)", (proc / "status").read_text())[0]
            report("search", records=loaded, seconds=seconds, peak_rss_mib=int(peak_kib) // 1024)
            if size == records and seconds > 2:
                stop(page, proc)


def stop(page: Any, proc: Path) -> None:
    """Stops a search once it shows progress. The console must then be idle."""

    def cpu_ticks() -> int:
        return sum(map(int, (proc / "stat").read_text().rsplit(")")[-1].split()[11:13]))

    page.get_by_role("button", name="Search").click()
    page.get_by_text("Searching · scanned").wait_for()
    page.get_by_role("button", name="Stop").click()
    before = cpu_ticks()
    time.sleep(2)
    shown = page.get_by_text("Stopped").inner_text()
    report("stop", shown=shown, cpu_ms_afterwards=10 * (cpu_ticks() - before))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("wellhead")
    parser.add_argument("--topics", type=int, default=5000, help="0 skips the first view")
    parser.add_argument("--records", type=int, default=100_000_000, help="0 skips the search")
    args = parser.parse_args()
    with sync_playwright() as playwright:
        flags = [*CHROMIUM_FLAGS, NO_DNS]
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=flags)
        for measure, size in [(first_view, args.topics), (search, args.records)]:
            if size:
                with Server(args.wellhead) as server:
                    measure(browser, args.wellhead, server.address, size)


if __name__ == "__main__":
    main()
