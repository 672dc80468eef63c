-- Queries of release 4 whose state is in the operators fixtures. Do not edit them.
CREATE TABLE rates (currency string KEY, rate int, note string, at timestamp)
  WITH (timestamp = 'at', partitions = 1);
CREATE STREAM payments (currency string KEY, id int, at timestamp)
  WITH (timestamp = 'at', partitions = 1);
CREATE STREAM converted WITH (memory = '8 MiB') AS
  SELECT p.id, r.rate, length(r.note) AS size
  FROM payments p JOIN rates r GRACE '1 day' ON p.currency = r.currency;

CREATE STREAM visits (visitor int, page string, at timestamp)
  WITH (timestamp = 'at', partitions = 1);
CREATE TABLE daily WITH (memory = '8 MiB') AS
  SELECT visitor, count(*) AS n, max(page) AS page
  FROM visits GROUP BY visitor, TUMBLE('1 day') EMIT FINAL;

CREATE TABLE quotes (id int KEY, item string, price int, seq int) WITH (partitions = 1);
CREATE STREAM trades (id int, item string, seq int) WITH (partitions = 1);
CREATE TABLE priced AS SELECT t.id, q.price
  FROM trades t ASOF LEFT JOIN quotes q ON t.item = q.item AND t.seq >= q.seq;

CREATE STREAM alerts (n int) WITH (partitions = 2);
CREATE SINK pager FROM alerts WITH (connection = 'pager', from = 'earliest');
