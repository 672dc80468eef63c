SELECT id, upper(s) || 'é' AS u, p * 1.1, -x / 2, CAST(j AS int), l[1], r.a FROM o WHERE c IN (1, 2) EMIT CHANGES
SELECT c, count(*), sum(p) FILTER (WHERE x > 0) FROM o GROUP BY c, TUMBLE('10s') HAVING count(*) > 1 EMIT FINAL
SELECT window_start, max(x) FROM TABLE(HOP(TABLE o, DESCRIPTOR(at), INTERVAL '1' MINUTE, INTERVAL '5' MINUTE)) GROUP BY window_start, window_end EMIT CHANGES
SELECT s, count(DISTINCT c) FROM o WINDOW SESSION (30 SECONDS) GROUP BY s EMIT CHANGES LIMIT 5
CREATE TABLE a WITH (partitions = 2) AS SELECT t.s, avg(o.x) AS m FROM o LEFT JOIN t ON o.c = t.id GROUP BY 1 ORDER BY m DESC LIMIT 3
SELECT a.id FROM o a JOIN o b ON a.c = b.c AND b.at BETWEEN a.at AND a.at + INTERVAL '1' HOUR EMIT CHANGES
SELECT a.id, b.x FROM o a ASOF JOIN o b ON a.c = b.c AND a.at >= b.at EMIT CHANGES
SELECT id FROM t WHERE x > (SELECT avg(x) FROM t u WHERE u.c = t.c) AND c NOT IN (SELECT id FROM t) EMIT CHANGES
WITH w (k, n) AS (SELECT c, count(*) FROM t GROUP BY c) SELECT * FROM w WHERE NOT EXISTS (SELECT 1 FROM t WHERE id = k) EMIT CHANGES
CREATE MATERIALIZED VIEW v AS SELECT c FROM t UNION SELECT id FROM t EXCEPT ALL SELECT 1; SELECT DISTINCT * FROM v
SELECT c, s, grouping(c), min(x) FROM t GROUP BY GROUPING SETS ((c, s), (c), ()) EMIT CHANGES
SELECT lag(x, 1) OVER w, sum(x) OVER (PARTITION BY c ORDER BY at ROWS BETWEEN 2 PRECEDING AND CURRENT ROW) FROM o WINDOW w AS (PARTITION BY c ORDER BY at) EMIT CHANGES
SELECT * FROM (SELECT id, row_number() OVER (PARTITION BY c ORDER BY x DESC) AS n FROM t) q WHERE n <= 2 EMIT CHANGES
SELECT e, transform(l, v -> v + 1) FROM o CROSS JOIN UNNEST(l) AS u (e) EMIT CHANGES
SELECT * FROM t FULL JOIN (VALUES (1, 'a'), (2, NULL)) AS v (id, name) USING (id) ORDER BY 1 LIMIT 2 OFFSET 1
SELECT DATE '2024-03-31' - 30, TIME '10:00:00', d + INTERVAL '1 month 2 days 03:04:05', extract(epoch FROM at - d), to_char(at, 'YYYY-MM') FROM o EMIT CHANGES
SELECT CASE WHEN s LIKE 'a%' THEN substr('abc', 2, 1) ELSE coalesce(j ->> 'a', '') END, round(1.25, 1), 7 % 2 FROM o EMIT CHANGES
CREATE STREAM n (k string KEY, m map<string, int>, at timestamp, WATERMARK FOR at AS at - INTERVAL '5' SECOND) WITH (format = 'json'); DESCRIBE n; DROP STREAM n
CREATE VIEW v AS SELECT "id" /* a */ FROM o; CREATE OR REPLACE STREAM w AS SELECT * FROM v PARTITION BY id; CREATE QUERY q AS INSERT INTO w SELECT c AS id FROM o
INSERT INTO t (id, s) VALUES (1, U&'\0041'); EXPLAIN SELECT 1 FROM t; COPY (SELECT * FROM t) TO 'a.csv' (HEADER); SHOW TABLES
SELECT to_char(at AT TIME ZONE 'Asia/Kolkata', 'FMDay YYYY') || E'\\n', l[2:], j #>> '{a,0}', p / 3, interval '1 mon -2 days 03:04' * x FROM o EMIT CHANGES USING DIALECT postgres TIME ZONE 'Europe/Oslo'
CREATE TABLE n (k text PRIMARY KEY, v numeric(6,2) NOT NULL DEFAULT 1 CHECK (v > 0), at timestamptz); CREATE MATERIALIZED VIEW m (a, b) AS SELECT k ~* '^a', avg(v) FROM n GROUP BY 1
SELECT o.id, float_avg(t.x) FROM o JOIN t FOR SYSTEM_TIME AS OF PROCTIME() ON o.c = t.id WHERE at > now() GROUP BY 1 EMIT CHANGES
SELECT c / 2, l[0], r->a, at + 5000, to_timestamp(id), CAST(c AS int unsigned) FROM o
