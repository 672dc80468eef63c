"""Aggregates the topic `flights` in windows of one day, per carrier, into `delays-per-day`.

usage: windows.py --bootstrap HOST:PORT
"""

import argparse
import time

from wellhead.streams import App, count, tumble
from wellhead.streams import functions as F

#: A record's key is the carrier, and its value a line of flights.csv. "NA" stands for a missing
#: number, so the columns are read as text.
COLUMNS = """year month day dep_time sched_dep_time dep_delay arr_time sched_arr_time arr_delay
    airline flight tailnum origin dest air_time distance hour minute time_hour""".split()
SCHEMA = {**dict.fromkeys(COLUMNS, "string"), "time_hour": "timestamp"}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bootstrap", required=True)
    app = App("delays-per-day", parser.parse_args().bootstrap)

    flights = app.stream("flights", SCHEMA, key="carrier", format="csv", time="time_hour")
    (
        flights.select(delay="CAST(dep_delay AS int)")
        .group_by("carrier")
        # The file is not sorted by time: February follows December.
        .window(tumble("1d"), grace="400d")
        .agg(flights=count(), departed=count("delay"), minutes=F.sum("delay"))
        .to("delays-per-day", columns=["carrier", "window_start", "flights", "departed", "minutes"])
    )

    began = time.monotonic()
    with app:
        app.wait_running(120)
        app.catch_up(300)
        app.dropped_records(strict=True)  # raises if a record was unreadable or late
    print(f"aggregated into daily windows in {time.monotonic() - began:.2f} s")


if __name__ == "__main__":
    main()
