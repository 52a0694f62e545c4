-- The right content of every result. `writes` is the clients' ledger, and the schema `found` has
-- what was read back. `found` may only decide whether an unacknowledged write took effect.

CREATE TABLE orders AS
  SELECT id, key AS region, amount AS cents, time AS placed FROM writes
  WHERE source = 'orders' AND (acknowledged OR id::VARCHAR IN (SELECT id FROM found.topic_orders));

CREATE TABLE payments AS
  SELECT id, key AS method, amount AS cents, time AS paid, coupon FROM writes
  WHERE source = 'payments' AND (acknowledged OR id::VARCHAR IN (SELECT id FROM found.topic_payments));

CREATE TABLE clicks AS
  SELECT id, key AS page, amount AS millis FROM writes
  WHERE source = 'clicks' AND (acknowledged OR id::VARCHAR IN (SELECT id FROM found.topic_clicks));

CREATE TABLE stock AS
  SELECT id, key AS item, amount AS delta FROM writes
  WHERE source = 'stock' AND (acknowledged OR id::VARCHAR IN (SELECT id FROM found.topic_stock));

CREATE TABLE sales AS
  SELECT id, region, method, payments.cents, greatest(placed, paid) AS time
  FROM orders JOIN payments USING (id) WHERE abs(paid - placed) <= 3600000;

CREATE VIEW revenue AS
  SELECT region, time - time % 3600000 AS since, count(*) AS n, sum(cents) AS cents FROM sales GROUP BY ALL;

CREATE VIEW takings AS
  SELECT method, paid - paid % 600000 AS since, count(*) AS n, sum(cents) AS cents FROM payments GROUP BY ALL;

CREATE VIEW page_views AS SELECT page, count(*) AS n, sum(millis) AS millis FROM clicks GROUP BY ALL;

CREATE VIEW stock_levels AS SELECT item, count(*) AS n, sum(delta) AS units FROM stock GROUP BY ALL;

-- A publish that failed may have reached one queue and not the other.
CREATE MACRO notices(queue, poisoned) AS TABLE
  SELECT id FROM writes
  WHERE source = 'notices' AND (key = 'poison') = poisoned
    AND (acknowledged OR id::VARCHAR IN (SELECT id FROM query_table(queue)));
