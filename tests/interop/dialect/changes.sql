-- Run in order, after tables.sql. Both systems must accept or refuse each statement alike.
CREATE TABLE stock (
    shop text, sku integer, n integer NOT NULL DEFAULT 0 CHECK (n >= 0), price numeric(6,2),
    note varchar(5) DEFAULT 'new', seen timestamptz, PRIMARY KEY (shop, sku));
INSERT INTO stock (shop, sku) VALUES ('a', 1), ('a', 2);
INSERT INTO stock VALUES ('b', 1, 5, 1.005, DEFAULT, '2024-01-01 12:00:00.000001+01') RETURNING *;
INSERT INTO stock (sku, shop, n) VALUES ('3', 'a', 2.5) RETURNING n * 2 AS twice, note;
INSERT INTO stock (shop, sku) VALUES ('c', 1), ('a', 1);
INSERT INTO stock (shop, sku) VALUES ('c', 1), ('c', 1);
INSERT INTO stock (shop, sku) VALUES ('c', NULL);
INSERT INTO stock (shop, sku, n) VALUES ('c', 1, NULL);
INSERT INTO stock (shop, sku, n) VALUES ('c', 1, 1), ('c', 2, -1);
INSERT INTO stock (shop, sku, price) VALUES ('c', 1, 10000);
INSERT INTO stock (shop, sku, note) VALUES ('c', 1, 'too long');
INSERT INTO stock (shop, sku, seen) VALUES ('c', 1, '2023-02-29');
INSERT INTO stock (shop, sku, size) VALUES ('c', 1, 1);
INSERT INTO stock (shop, sku) VALUES ('a', 1), ('c', 1), ('c', 1) ON CONFLICT DO NOTHING;
INSERT INTO stock (shop, sku, n) VALUES ('a', 3, 10), ('d', 1, 10)
    ON CONFLICT (shop, sku) DO UPDATE SET n = stock.n + excluded.n RETURNING shop, n;
INSERT INTO stock AS s (shop, sku, n) VALUES ('a', 3, 1), ('a', 1, 1)
    ON CONFLICT (sku, shop) DO UPDATE SET n = excluded.n WHERE s.n < excluded.n;
INSERT INTO stock (shop, sku) VALUES ('a', 1), ('a', 1) ON CONFLICT (shop, sku) DO UPDATE SET n = 1;
INSERT INTO stock (shop, sku, price) SELECT 'e', id, amount / 3 FROM orders WHERE qty > 1;
SELECT * FROM stock;

UPDATE stock SET n = n + 1, note = DEFAULT WHERE shop = 'a' AND sku = 1 RETURNING n;
UPDATE stock SET n = n + 1 WHERE shop = 'a' AND sku = 1 AND n > 100;
UPDATE stock SET n = 1 WHERE shop = 'a' AND sku = 1.5;
UPDATE stock SET price = price * 1.1, seen = seen + interval '1 month' WHERE price IS NOT NULL;
UPDATE stock SET n = n - 3;
UPDATE stock SET price = 1 / (n - 5);
UPDATE stock SET (n, price) = (price, n) WHERE shop = 'b';
UPDATE stock s SET n = o.qty FROM orders o WHERE s.shop = 'e' AND o.id = s.sku;
UPDATE stock SET n = (SELECT count(*) FROM orders WHERE customer_id = sku) WHERE shop = 'a';
UPDATE orders SET doc = jsonb_set(doc, '{total}', '1'), tags = tags || 'old'::text WHERE id < 3;
SELECT * FROM stock;
SELECT * FROM orders;

DELETE FROM stock WHERE shop = 'd' AND sku = 1 RETURNING *;
DELETE FROM stock WHERE shop = 'd' AND sku = 1;
DELETE FROM stock WHERE sku IN (SELECT id FROM customers WHERE city = 'Rome');
DELETE FROM stock USING orders o WHERE o.id = sku AND o.amount > 100;
INSERT INTO stock (shop, sku) VALUES ('d', 1);
SELECT * FROM stock;

ALTER TABLE stock ADD COLUMN colour text;
UPDATE stock SET colour = 'red' WHERE sku = 1;
SELECT * FROM stock;
SELECT column_name, is_nullable FROM information_schema.columns
    WHERE table_name = 'stock' AND table_schema = 'public' ORDER BY ordinal_position;
SELECT data_type FROM information_schema.columns
    WHERE table_name = 't' AND table_schema = 'public' ORDER BY ordinal_position;

CREATE TABLE paid AS SELECT id, amount, placed FROM orders WHERE status = 'paid';
CREATE VIEW cheap AS SELECT shop, sku FROM stock WHERE price < 10;
INSERT INTO orders (id, status) VALUES (7, 'paid');
SELECT * FROM paid;
SELECT * FROM cheap;
SELECT table_name, table_type FROM information_schema.tables WHERE table_schema = 'public';
TRUNCATE stock;
SELECT count(*) FROM stock;
INSERT INTO stock (shop, sku) VALUES ('a', 1);
DROP TABLE stock;
DROP TABLE stock CASCADE;
SELECT * FROM cheap;
DROP TABLE IF EXISTS stock;
CREATE TABLE stock (id integer PRIMARY KEY, at timestamp);
CREATE TABLE stock (id integer PRIMARY KEY, other text);
CREATE TABLE IF NOT EXISTS stock (id integer);
INSERT INTO stock VALUES (1, '2024-01-01');
SELECT * FROM stock;
