"""The program that is killed with its broker. Usage: killed.py ADDRESS STATE_FOLDER [--follow]

It processes the current input and ends, unless it follows the input.
"""

import sys

from wellhead.streams import App, functions


def main(address: str, folder: str, *options: str) -> None:
    # The successor of a killed process waits for its session.
    app = App("killed", address, state_dir=folder, commit_interval_ms=200, session_timeout_ms=6000)
    clicks = app.stream("clicks", schema={"n": int}, key="who")
    totals = clicks.group_by("who").agg(clicks=functions.count(), total=functions.sum("n"))
    totals.to("clicks_per_who")
    with app:
        app.wait_running(60)
        app.catch_up(60)
        if "--follow" in options:
            app.wait(60)


if __name__ == "__main__":
    main(*sys.argv[1:])
