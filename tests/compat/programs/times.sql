-- Statements of release 5 whose state is in the fixture times-v5. Do not edit them.
CREATE OR REPLACE STREAM visits (
  n integer, size bigint, at timestamptz, wall timestamp, day date, clock time, took interval)
  WITH (partitions = 3);
CREATE TABLE IF NOT EXISTS hours (hour timestamptz PRIMARY KEY, name text);
CREATE OR REPLACE MATERIALIZED VIEW by_instant AS
  SELECT at, count(*) AS n FROM visits GROUP BY at;
CREATE OR REPLACE MATERIALIZED VIEW by_hour AS
  SELECT date_trunc('hour', at) AS hour, sum(size) AS size, max(wall) AS last
  FROM visits GROUP BY 1;
CREATE OR REPLACE MATERIALIZED VIEW by_local AS
  SELECT wall, day, clock, took, sum(n + 1) AS n FROM visits GROUP BY 1, 2, 3, 4;
CREATE OR REPLACE MATERIALIZED VIEW named AS
  SELECT hour, name, size FROM by_hour JOIN hours USING (hour);
CREATE OR REPLACE MATERIALIZED VIEW latest AS
  SELECT DISTINCT ON (day) day, at, n FROM visits ORDER BY day, at DESC;
