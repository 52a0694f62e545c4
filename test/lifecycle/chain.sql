-- The window of takings, behind the repartition. It starts with a backfill from the query payments_by_order.
SET 'auto.offset.reset'='earliest';
CREATE TABLE chained_takings WITH (KAFKA_TOPIC='chained_takings', PARTITIONS=1, RETENTION_MS=-1) AS
  SELECT method, COUNT(*) AS n, SUM(cents) AS cents
  FROM payments_by_order WINDOW TUMBLING (SIZE 10 MINUTES, GRACE PERIOD 5 MINUTES) GROUP BY method;
