CREATE TABLE t (
    id bigint PRIMARY KEY, i bigint, n numeric(12,3), f double precision, s text, b boolean,
    d date, ts timestamp, tz timestamptz, span interval, j jsonb, ints bigint[], words text[]);
INSERT INTO t VALUES
    (1, 7, 1.150, 2.5, 'Hello, World', true, '2024-02-29', '2024-02-29 12:30:05.25',
     '2024-03-10 06:59:59.999999+00', '1 day 02:03:04.5',
     '{"a": 1, "b": {"c": [1, 2, "x"]}, "tags": ["red", "blue"]}', '{3,1,2}', '{red,blue}'),
    (2, -3, -20.500, -0.75, ' é_%ö a1b22 ', false, '1999-12-31', '1969-12-31 23:59:59.000001',
     '2024-11-03 06:30:00+00', '-1 year -2 mons +3 days', '[1, null, {"a": "b"}, 2.50]',
     '{5,NULL,5}', '{"a b",NULL,""}'),
    (3, 0, 0, 0, '', NULL, '2021-01-03', '2021-01-03 00:00:00', '2000-01-31 23:00:00-05',
     '00:00:00', '"text"', '{}', '{}'),
    (4, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL),
    (5, 1234, 98765.432, 1234.5678, 'a,b,,c', true, '2023-08-31', '2023-12-31 18:45:00',
     '2023-06-15 12:00:00.123456+02', '36:00:00.000001', '{"a": null, "n": "12"}', '{10}', '{x}');

CREATE TABLE customers (
    id integer PRIMARY KEY, name text NOT NULL, email varchar(40), city text, joined date,
    vip boolean DEFAULT false);
INSERT INTO customers VALUES
    (1, 'Ann Berg', 'ann@example.com', 'Oslo', '2023-01-15', true),
    (2, 'bo lund', 'BO@example.org', 'Rome', '2023-06-30', false),
    (3, 'Cy O''Neil', NULL, 'Oslo', '2024-02-29', false),
    (4, 'Di', 'di@example.com', NULL, NULL, NULL);

CREATE TABLE orders (
    id integer PRIMARY KEY, customer_id integer, amount numeric(10,2), qty integer, status text,
    placed timestamptz, shipped timestamptz, tags text[], doc jsonb);
INSERT INTO orders VALUES
    (1, 1, 19.99, 2, 'paid', '2024-03-01 02:10:00+00', '2024-03-02 10:00:00.5+00', '{gift,new}',
     '{"total": 100.25, "user": {"name": "ann"}, "items": [{"sku": "a", "n": 2}, {"sku": "b"}]}'),
    (2, 1, 5.00, 1, 'open', '2024-03-10 07:30:00+00', NULL, '{}', '{"total": 7, "items": []}'),
    (3, 2, 120.50, 7, 'paid', '2024-03-31 23:59:59.999999+00', '2024-04-03 00:00:00+00', '{new}',
     '{"total": 120.5, "user": {"name": "bo"}, "items": [{"sku": "a", "n": 7}]}'),
    (4, 3, NULL, 0, 'void', '2024-04-01 00:00:00+00', NULL, NULL, NULL),
    (5, 9, 42.42, 3, 'paid', '2024-04-15 12:00:00+00', '2024-04-15 18:30:00+00', '{sale,gift}',
     '{"total": 0.40, "coupon": null}'),
    (6, 2, 5.00, 1, NULL, '2024-05-05 05:05:05+00', NULL, '{sale}', '{}');

CREATE TABLE clicks (user_id integer, url text, at timestamp, ms double precision);
INSERT INTO clicks VALUES
    (1, '/home', '2024-03-01 10:00:00', 12.5), (1, '/cart?item=7', '2024-03-01 10:00:20', 80),
    (2, '/home', '2024-03-01 10:07:00', 9.25), (1, '/pay', '2024-03-01 11:15:00.25', 300),
    (2, '/item/42', '2024-03-03 08:00:00', NULL), (NULL, '/home', '2024-03-03 09:00:00', 14);
