-- The shop's queries. Event time advances by a minute with each order, and lies years in the past,
-- so results need unlimited retention.

CREATE STREAM orders (id BIGINT, region STRING, cents BIGINT, placed BIGINT)
  WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON', TIMESTAMP='placed');

CREATE STREAM payments (id BIGINT, method STRING, cents BIGINT, paid BIGINT)
  WITH (KAFKA_TOPIC='payments', VALUE_FORMAT='AVRO', TIMESTAMP='paid');

CREATE STREAM clicks (page STRING, millis BIGINT) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');

CREATE STREAM stock (item STRING, delta BIGINT) WITH (KAFKA_TOPIC='stock', VALUE_FORMAT='JSON');

-- The chain: repartition, join, window. Its grace covers the time for which an event can hold up
-- the capture of orders while payments go on.
CREATE STREAM payments_by_order WITH (KAFKA_TOPIC='payments_by_order', PARTITIONS=2, RETENTION_MS=-1) AS
  SELECT id AS k, AS_VALUE(id) AS id, method, cents, paid FROM payments PARTITION BY id;

CREATE STREAM sales WITH (KAFKA_TOPIC='sales', PARTITIONS=2, RETENTION_MS=-1) AS
  SELECT p.k AS k, p.id AS id, region, method, p.cents AS cents
  FROM payments_by_order p JOIN orders o WITHIN 1 HOUR GRACE PERIOD 2 DAYS ON p.k = o.id;

CREATE TABLE revenue WITH (KAFKA_TOPIC='revenue', PARTITIONS=1, RETENTION_MS=-1) AS
  SELECT region AS k, AS_VALUE(region) AS region, WINDOWSTART AS since, COUNT(*) AS n, SUM(cents) AS cents
  FROM sales WINDOW TUMBLING (SIZE 1 HOUR, GRACE PERIOD 2 DAYS) GROUP BY region;

-- A window with a short grace. Payments are never out of order by more than that, so it may drop no row.
CREATE TABLE takings WITH (KAFKA_TOPIC='takings', PARTITIONS=1, RETENTION_MS=-1) AS
  SELECT method, COUNT(*) AS n, SUM(cents) AS cents
  FROM payments WINDOW TUMBLING (SIZE 10 MINUTES, GRACE PERIOD 5 MINUTES) GROUP BY method;

CREATE TABLE page_views WITH (KAFKA_TOPIC='page_views', PARTITIONS=1) AS
  SELECT page, COUNT(*) AS n, SUM(millis) AS millis FROM clicks GROUP BY page;

CREATE TABLE stock_levels WITH (KAFKA_TOPIC='stock_levels', PARTITIONS=1) AS
  SELECT item, COUNT(*) AS n, SUM(delta) AS units FROM stock GROUP BY item;
