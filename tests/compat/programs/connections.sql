-- Statements of release 5 whose state is in the connections fixtures. Do not edit them.
CREATE TABLE prices (
  item text PRIMARY KEY, price numeric(8, 2) NOT NULL CHECK (price > 0), tags jsonb DEFAULT '[]');
CREATE STREAM orders (item text, n integer, ships timestamptz) WITH (partitions = 2);
CREATE PIPELINE shop AS BEGIN
  CREATE MATERIALIZED VIEW sold AS SELECT item, sum(n) AS n FROM orders GROUP BY item;
  CREATE MATERIALIZED VIEW revenue AS
    SELECT sum(n * price) AS total FROM sold JOIN prices USING (item);
END;
CREATE MATERIALIZED VIEW pending AS
  SELECT item, count(*) AS n FROM orders WHERE ships > now() GROUP BY item;
CREATE MATERIALIZED VIEW ratios AS SELECT sum(12 / n) AS total FROM orders;
