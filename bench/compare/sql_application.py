"""Runs a script as a streams application until it has caught up, and prints its CPU seconds.

usage: sql_application.py ADDRESS APPLICATION_ID SCRIPT
"""

import sys
import time

import wellhead.streams as ws

PROPERTIES = {"commit.interval.ms": 200, "commit.pacing": True, "sink.exclusive": True}


def main(address: str, application_id: str, script: str) -> None:
    before = time.process_time()
    app = ws.App(application_id, address, PROPERTIES)
    app.sql(script)
    with app:
        app.catch_up(None)
    print(time.process_time() - before)


if __name__ == "__main__":
    main(*sys.argv[1:])
