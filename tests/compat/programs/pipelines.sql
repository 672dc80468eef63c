-- The queries whose state is in the pipelines fixtures. Those up to v5 have the classic dialect.
CREATE STREAM orders (id bigint KEY, item text, n bigint, at timestamp)
  WITH (timestamp = 'at', partitions = 3);
CREATE TABLE prices (item text PRIMARY KEY, price bigint, since timestamp)
  WITH (timestamp = 'since', partitions = 3, history = '36500 days');
CREATE MATERIALIZED VIEW sold WITH (instances = 2) AS
  SELECT item, sum(n) AS n FROM orders GROUP BY item;
CREATE MATERIALIZED VIEW revenue AS
  SELECT sum(n * price) AS total FROM sold JOIN prices USING (item);
CREATE MATERIALIZED VIEW above AS SELECT item, n FROM sold WHERE n > (SELECT avg(n) FROM sold);
CREATE STREAM large AS SELECT id, item, at FROM orders WHERE n > 2;
CREATE MATERIALIZED VIEW minutes AS
  SELECT item, count(*) AS n FROM large GROUP BY item, TUMBLE('1 minute') EMIT FINAL;
CREATE STREAM notes ("text" text) WITH (partitions = 1);
CREATE STREAM short_notes AS SELECT * FROM notes;
