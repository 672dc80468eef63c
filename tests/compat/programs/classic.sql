-- Statements in the classic dialect whose text and state are in the fixture classic-v5.
CREATE TABLE shops (shop string KEY, city string) WITH (partitions = 1);

-- The fixture keeps the records of `orders`. Each reader of a plain view or of a computed column
-- plans its stored text.
CREATE STREAM orders (id int, shop string, qty int, price decimal(10,2), tags list<string>,
  buyer struct<name: string>, day date, at timestamp,
  total AS qty * price, half AS qty / 2, tag AS tags[0], due AS at + 5000)
  WITH (timestamp = 'at', partitions = 1);
CREATE VIEW parts AS
  SELECT id, qty / 4 AS quarter, tags[1] AS size, buyer->name AS name, price / 7 AS seventh,
    day + INTERVAL '1' DAY AS next_day, to_timestamp(id * 1000) AS epoch, total
  FROM orders;
CREATE VIEW nested AS SELECT id, quarter * 2, upper(name) FROM parts WHERE quarter > 0.5;
CREATE VIEW unnamed AS
  SELECT shop, count(*), sum(qty), avg(qty), avg(price), max(price) * 2 FROM orders GROUP BY shop;
CREATE VIEW located AS
  SELECT o.id, s.city, o.qty / 2 AS half FROM orders o JOIN shops s ON o.shop = s.shop;
CREATE VIEW minutes AS
  SELECT shop, WINDOWSTART AS since, count(*) AS n
  FROM orders WINDOW TUMBLING (SIZE 1 MINUTE) GROUP BY shop;

-- The fixture has deleted the records of `sales` and `refunds`, so these queries need their state.
CREATE STREAM sales (id int, shop string, qty int, price decimal(10,2), tags list<string>,
  buyer struct<name: string>, day date, at timestamp,
  total AS qty * price, half AS qty / 2, tag AS tags[0])
  WITH (timestamp = 'at', partitions = 1);
CREATE STREAM refunds (sale int, at timestamp) WITH (timestamp = 'at', partitions = 1);
CREATE TABLE totals AS
  SELECT shop, count(*), sum(total), avg(qty), sum(qty) / 8 AS eighth, max(day) AS last_day
  FROM sales GROUP BY shop;
CREATE TABLE days AS SELECT day, tag, sum(half) AS halves FROM sales GROUP BY day, tag;
CREATE VIEW large AS SELECT buyer->name AS name, qty / 2 AS half FROM sales WHERE qty / 2 > 1;
CREATE TABLE buyers AS SELECT name, sum(half) AS halves FROM large GROUP BY name;

CREATE TABLE hops AS
  SELECT shop, count(*) AS n FROM sales
  WINDOW HOPPING (SIZE 2 MINUTES, ADVANCE BY 1 MINUTE, GRACE PERIOD 5 SECONDS) GROUP BY shop;
CREATE TABLE sessions AS
  SELECT shop, sum(qty) AS qty FROM sales WINDOW SESSION (5 MINUTES) GROUP BY shop;
CREATE TABLE closed AS
  SELECT shop, sum(qty) AS qty FROM sales WINDOW TUMBLING (SIZE 1 MINUTE) GROUP BY shop EMIT FINAL;

-- A lookup, a regular join with the same spelling, and an interval join.
CREATE STREAM labels AS
  SELECT x.shop, x.id, s.city, x.tags[1] AS size FROM sales x JOIN shops s ON x.shop = s.shop;
CREATE TABLE cities AS
  SELECT s.city, avg(x.price) AS mean FROM sales x JOIN shops s ON x.shop = s.shop GROUP BY s.city;
CREATE STREAM refunded AS
  SELECT x.id, x.total FROM sales x JOIN refunds r WITHIN 1 HOUR ON x.id = r.sale;

CREATE STREAM copies (id int, half double) WITH (partitions = 1);
INSERT INTO copies SELECT id, qty / 2 AS half FROM sales;
