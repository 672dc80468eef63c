-- Everyday queries of tables.sql. Rows compare in order if the last clause is ORDER BY.

-- Filters and values
SELECT * FROM customers;
SELECT * FROM orders;
SELECT * FROM t;
SELECT * FROM orders WHERE id = 3;
SELECT * FROM public.customers WHERE city IS NULL;
SELECT id FROM orders WHERE status IN ('paid', 'open') AND amount BETWEEN 5 AND 20;
SELECT id FROM orders WHERE status IS DISTINCT FROM 'paid';
SELECT id FROM orders WHERE status NOT IN ('paid', NULL);
SELECT id FROM orders WHERE status = ANY (ARRAY['void', 'open']);
SELECT id FROM customers WHERE vip IS NOT TRUE;
SELECT id FROM customers WHERE name ILIKE 'b%' OR email LIKE '%.com';
SELECT id FROM customers WHERE name ILIKE ANY (ARRAY['a%', 'd%']);
SELECT id FROM orders WHERE (customer_id, status) = (1, 'paid');
SELECT id FROM orders WHERE (customer_id, qty) IN ((1, 1), (2, 7));
SELECT id, qty / 2, qty % 2, qty / 2.0, amount * 1.15, floor(qty * 1.15 * 100) FROM orders;
SELECT id, round(amount / nullif(qty, 0), 2) AS unit FROM orders;
SELECT id, CASE WHEN qty = 0 THEN NULL ELSE amount / qty END AS unit FROM orders;
SELECT id, amount / 30000 * 1000000 AS share FROM orders;
SELECT id, CASE status WHEN 'paid' THEN 1 WHEN 'open' THEN 0.5 ELSE 0 END AS score FROM orders;
SELECT id, coalesce(amount, 0), greatest(qty, 2), least(amount, 10) FROM orders;
SELECT id, amount::int AS a, amount::text AS b, qty::boolean AS c, qty::float / 3 AS d FROM orders;
SELECT id, width_bucket(amount, 0, 100, 4), qty ^ 2 AS square FROM orders;
SELECT id, to_char(amount, 'FM999,990.00') FROM orders;
SELECT DISTINCT status FROM orders;
SELECT DISTINCT ON (customer_id) customer_id, id FROM orders ORDER BY customer_id, placed DESC;
SELECT id FROM orders ORDER BY amount DESC, id LIMIT 3;
SELECT id FROM orders ORDER BY amount NULLS FIRST, id LIMIT 2 OFFSET 1;
SELECT id FROM orders ORDER BY id DESC FETCH FIRST 2 ROWS ONLY;

-- Text
SELECT id, initcap(name), upper(left(name, 1)) || '.' AS initial, length(name) FROM customers;
SELECT id, split_part(lower(email), '@', 2) AS domain FROM customers;
SELECT id, name || ' <' || email || '>' AS a, concat_ws(', ', name, city) AS b FROM customers;
SELECT id, format('%s from %L', name, city), 'n' || id + 1 AS next FROM customers;
SELECT id, lpad(id::text, 4, '0'), position(' ' IN name), md5(name) FROM customers;
SELECT url, substring(url FROM '[0-9]+'), (regexp_match(url, '^/(\w+)'))[1] AS part FROM clicks;
SELECT url, regexp_replace(url, '[0-9]+', ':id', 'g') FROM clicks WHERE url ~* '^/(CART|item)';
SELECT id, word FROM customers, regexp_split_to_table(name, ' ') AS word;
SELECT id, E'a\tb' || name AS tabbed FROM customers;

-- Time
SELECT id, (placed + interval '200 years') AT TIME ZONE 'America/New_York' AS later FROM orders;
SELECT id, extract(hour FROM placed AT TIME ZONE 'America/New_York') AS local_hour FROM orders;
SELECT (placed AT TIME ZONE 'Europe/Oslo')::date AS day, count(*) FROM orders GROUP BY 1;
SELECT date_trunc('month', placed) AS month, sum(amount) FROM orders GROUP BY 1 ORDER BY 1;
SELECT to_char(placed, 'YYYY-WW') AS week, count(*) FROM orders GROUP BY week;
SELECT date_bin('15 minutes', at, '2024-01-01') AS bin, count(*) FROM clicks GROUP BY 1;
SELECT id, shipped - placed AS took, extract(epoch FROM shipped - placed) / 3600 AS h FROM orders;
SELECT avg(shipped - placed), max(shipped - placed), sum(shipped - placed) FROM orders;
SELECT id, to_timestamp(extract(epoch FROM placed)) = placed AS same FROM orders WHERE id <> 3;
SELECT id FROM orders WHERE placed >= '2024-03-10' AND placed < date '2024-04-01';
SELECT id FROM orders WHERE shipped > placed + interval '1 day';
SELECT id FROM orders WHERE placed > now() - interval '1 hour';
SELECT id, joined + 30 AS a, date '2025-01-01' - joined AS b, joined + interval '1 year' AS c
    FROM customers;
SELECT id, age(date '2025-01-01', joined), extract(dow FROM joined) FROM customers;
SELECT id FROM orders WHERE (placed, shipped) OVERLAPS ('2024-03-02', '2024-04-02');
SELECT day::date, count(c.url) FROM generate_series(timestamp '2024-03-01', '2024-03-04', '1 day')
    AS day LEFT JOIN clicks c ON date_trunc('day', c.at) = day GROUP BY 1;

-- JSON and arrays
SELECT id, (doc->>'total')::numeric || ' EUR' AS label FROM orders WHERE id < 5;
SELECT id, doc->'user'->>'name' AS name, doc#>>'{items,0,sku}' AS sku FROM orders;
SELECT id FROM orders WHERE (doc->>'total')::numeric > 100;
SELECT id FROM orders WHERE doc @> '{"user": {"name": "bo"}}';
SELECT id FROM orders WHERE doc ? 'coupon';
SELECT id, jsonb_array_length(doc->'items'), jsonb_typeof(doc->'total') FROM orders;
SELECT id, item->>'sku' AS sku FROM orders, jsonb_array_elements(doc->'items') AS item;
SELECT id, key, value FROM orders, jsonb_each(doc);
SELECT id, jsonb_build_object('n', qty, 'at', placed, 'tags', tags) AS made FROM orders;
SELECT id, to_jsonb(c) AS made FROM customers c;
SELECT customer_id, jsonb_agg(amount ORDER BY id) FROM orders GROUP BY 1;
SELECT jsonb_object_agg(name, city) FROM customers;
SELECT id, tags[1] AS head, array_length(tags, 1), array_to_string(tags, '+') FROM orders;
SELECT id FROM orders WHERE 'gift' = ANY (tags);
SELECT id FROM orders WHERE tags && ARRAY['sale', 'x'] OR tags @> '{new,gift}';
SELECT tag, count(*) FROM orders, unnest(tags) AS tag GROUP BY tag;
SELECT id, unnest(tags) AS tag FROM orders;
SELECT id, tag, n FROM orders CROSS JOIN LATERAL unnest(tags) WITH ORDINALITY AS u (tag, n);
SELECT customer_id, (array_agg(id ORDER BY placed DESC))[1] AS newest FROM orders GROUP BY 1;
SELECT id, ARRAY(SELECT o.id FROM orders o WHERE o.customer_id = c.id ORDER BY o.id) AS ids
    FROM customers c;

-- Aggregates
SELECT count(*), count(amount) AS n, sum(amount), avg(amount), min(placed), max(status) FROM orders;
SELECT sum(amount), count(*) FROM orders WHERE id > 100;
SELECT status, avg(qty), round(avg(amount), 2) FROM orders GROUP BY status;
SELECT customer_id, sum(amount * qty) FROM orders GROUP BY 1 HAVING count(*) > 1;
SELECT count(DISTINCT customer_id), count(*) FILTER (WHERE status = 'paid') AS paid FROM orders;
SELECT round(100.0 * count(shipped) / count(*), 1) AS percent FROM orders;
SELECT sum(qty + 1), sum(qty + 2) FROM orders;
SELECT city, string_agg(name, ', ' ORDER BY id) FROM customers GROUP BY city;
SELECT string_agg(DISTINCT status, ',' ORDER BY status) FROM orders;
SELECT customer_id, bool_and(status = 'paid'), bool_or(qty > 5) FROM orders GROUP BY 1;
SELECT stddev(ms), variance(ms), stddev_pop(ms) FROM clicks;
SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY ms) FROM clicks;
SELECT percentile_disc(0.9) WITHIN GROUP (ORDER BY qty) FROM orders;
SELECT mode() WITHIN GROUP (ORDER BY url) FROM clicks;
SELECT corr(amount, qty) FROM orders;
SELECT customer_id, status, sum(qty) FROM orders GROUP BY ROLLUP (customer_id, status);
SELECT status, grouping(status), count(*) FROM orders GROUP BY GROUPING SETS ((status), ());
SELECT sum((status = 'paid')::int), sum(CASE WHEN qty > 1 THEN amount ELSE 0 END) AS s FROM orders;
SELECT c.id, c.name, count(o.id) FROM customers c LEFT JOIN orders o ON o.customer_id = c.id
    GROUP BY c.id;

-- Joins and subqueries
SELECT o.id, c.name FROM orders o JOIN customers c ON c.id = o.customer_id;
SELECT c.name, k.url FROM clicks k JOIN customers c ON c.id = k.user_id;
SELECT c.name, k.url FROM customers c LEFT JOIN clicks k ON c.id = k.user_id;
SELECT o.id, c.name FROM orders o FULL JOIN customers c ON c.id = o.customer_id;
SELECT id, name, amount FROM customers JOIN orders USING (id);
SELECT a.url, b.url AS later FROM clicks a JOIN clicks b ON a.user_id = b.user_id AND a.at < b.at;
SELECT c.city, sum(o.amount) FROM orders o, customers c WHERE c.id = o.customer_id GROUP BY 1;
SELECT c.id FROM customers c LEFT JOIN orders o ON o.customer_id = c.id WHERE o.id IS NULL;
SELECT id FROM customers c WHERE EXISTS (SELECT 1 FROM orders WHERE customer_id = c.id);
SELECT id FROM customers WHERE id NOT IN (SELECT user_id FROM clicks);
SELECT id FROM orders WHERE customer_id IN (SELECT id FROM customers WHERE city = 'Oslo');
SELECT id FROM orders WHERE amount > (SELECT avg(amount) FROM orders);
SELECT id FROM orders WHERE qty >= ALL (SELECT qty FROM orders);
SELECT id, (SELECT count(*) FROM orders o WHERE o.customer_id = c.id) AS n FROM customers c;
SELECT c.id, o.amount FROM customers c LEFT JOIN LATERAL
    (SELECT amount FROM orders WHERE customer_id = c.id ORDER BY placed DESC LIMIT 1) o ON true;
WITH spent AS (SELECT customer_id, sum(amount) AS total FROM orders GROUP BY 1)
    SELECT name, total FROM spent JOIN customers ON id = customer_id WHERE total > 20;
WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 4) SELECT * FROM r;
SELECT o.id, v.label FROM orders o JOIN (VALUES ('paid', 'done'), ('open', 'due')) v (s, label)
    ON v.s = o.status;
SELECT id FROM customers UNION SELECT customer_id FROM orders;
SELECT id, amount FROM orders UNION ALL SELECT id, 1 FROM customers;
SELECT id FROM customers EXCEPT SELECT user_id FROM clicks;
SELECT id FROM customers INTERSECT SELECT customer_id FROM orders;

-- Window functions
SELECT id, row_number() OVER (PARTITION BY customer_id ORDER BY placed) FROM orders;
SELECT id, rank() OVER w, dense_rank() OVER w FROM orders WINDOW w AS (ORDER BY amount DESC);
SELECT id, sum(amount) OVER (ORDER BY placed) FROM orders;
SELECT id, round(amount / sum(amount) OVER (), 4) AS share FROM orders;
SELECT id, avg(qty) OVER (ORDER BY id ROWS BETWEEN 2 PRECEDING AND CURRENT ROW) FROM orders;
SELECT url, at - lag(at) OVER (PARTITION BY user_id ORDER BY at) AS gap FROM clicks;
SELECT id, lead(qty, 1, 0) OVER (ORDER BY id), ntile(2) OVER (ORDER BY id) FROM orders;
SELECT url, first_value(url) OVER (PARTITION BY user_id ORDER BY at) FROM clicks;
SELECT url, count(*) OVER (ORDER BY at RANGE interval '10 minutes' PRECEDING) FROM clicks;
SELECT id FROM (SELECT id, row_number() OVER (PARTITION BY customer_id ORDER BY placed DESC) AS n
    FROM orders) ranked WHERE n = 1;
