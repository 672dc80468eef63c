-- The queries whose state is in the operators fixtures. Those up to v5 have the classic dialect.
CREATE TABLE rates (currency text PRIMARY KEY, rate bigint, note text, at timestamp)
  WITH (timestamp = 'at', partitions = 1);
CREATE STREAM payments (currency text KEY, id bigint, at timestamp)
  WITH (timestamp = 'at', partitions = 1);
CREATE STREAM converted WITH (memory = '8 MiB') AS
  SELECT p.id, r.rate, length(r.note) AS size
  FROM payments p JOIN rates FOR SYSTEM_TIME AS OF p.at AS r GRACE '1 day'
    ON p.currency = r.currency;

CREATE STREAM visits (visitor bigint, page text, at timestamp)
  WITH (timestamp = 'at', partitions = 1);
CREATE MATERIALIZED VIEW daily WITH (memory = '8 MiB') AS
  SELECT visitor, count(*) AS n, max(page) AS page
  FROM visits GROUP BY visitor, TUMBLE('1 day') EMIT FINAL;

CREATE TABLE quotes (id bigint PRIMARY KEY, item text, price bigint, seq bigint)
  WITH (partitions = 1);
CREATE STREAM trades (id bigint, item text, seq bigint) WITH (partitions = 1);
CREATE MATERIALIZED VIEW priced AS SELECT t.id, q.price
  FROM trades t ASOF LEFT JOIN quotes q ON t.item = q.item AND t.seq >= q.seq;

CREATE STREAM alerts (n bigint) WITH (partitions = 2);
CREATE SINK pager FROM alerts WITH (connection = 'pager', from = 'earliest');
