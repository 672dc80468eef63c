"""The `app.sql` program whose state is in classic-v5. Usage: classic.py ADDRESS STATE_FOLDER

It needs release 0.5.0, and test_classic.py has its port. It processes the current input, and ends.
"""

import sys

from wellhead.streams import App

SCRIPT = """
CREATE STREAM sales (id int, shop string, qty int, price decimal(10,2), tags list<string>,
  day date, at timestamp, total AS qty * price) WITH (timestamp = 'at');
CREATE TABLE app_totals AS
  SELECT tags[0] AS tag, count(*), sum(qty / 2) AS halves, sum(total) AS total, avg(qty),
    max(day) AS last_day
  FROM sales GROUP BY tags[0];
CREATE TABLE app_minutes AS
  SELECT shop, count(*) AS n FROM sales WINDOW TUMBLING (SIZE 1 MINUTE) GROUP BY shop;
"""


def main(address: str, folder: str) -> None:
    app = App("classic-program", address, state_dir=folder)
    app.sql(SCRIPT)
    with app:
        app.wait_running(60)
        app.catch_up(60)


if __name__ == "__main__":
    main(*sys.argv[1:])
