"""One process of a program: member.py APPLICATION BOOTSTRAP SQL PROPERTIES.

It answers each line of input with its metrics, and stops cleanly at the end of input.
"""

import json
import sys

import wellhead.streams as ws

application, bootstrap, sql, properties = sys.argv[1:]
app = ws.App(application, bootstrap, json.loads(properties))
app.sql(sql)
with app:
    for command in sys.stdin:
        app.wait_running(120)
        if command.strip() == "catch up":
            app.catch_up(120)
        lost = sum(entry.count for entry in app.dropped_records() if "retention" in entry.reason)
        print(json.dumps({**app.metrics(120), "lost": lost}), flush=True)
