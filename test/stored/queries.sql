CREATE TYPE ERA_place AS STRUCT<city STRING, zip INT>;
CREATE TABLE ERA_customers (name STRING PRIMARY KEY, place ERA_place)
  WITH (KAFKA_TOPIC='ERA-sql-customers', VALUE_FORMAT='JSON', PARTITIONS=2);
CREATE STREAM ERA_orders (id INT KEY, customer STRING, amount INT)
  WITH (KAFKA_TOPIC='ERA-sql-orders', VALUE_FORMAT='AVRO', PARTITIONS=2);
CREATE STREAM ERA_payments (id INT KEY, method STRING)
  WITH (KAFKA_TOPIC='ERA-sql-payments', VALUE_FORMAT='PROTOBUF', PARTITIONS=2);

CREATE TABLE ERA_totals WITH (KAFKA_TOPIC='ERA-sql-totals') AS
  SELECT customer, COUNT(*) AS n, SUM(amount) AS total, AVG(amount) AS mean, MIN(amount) AS smallest,
    COUNT_DISTINCT(amount) AS amounts, TOPK(amount, 2) AS top
  FROM ERA_orders GROUP BY customer;
CREATE TABLE ERA_windows WITH (KAFKA_TOPIC='ERA-sql-windows') AS
  SELECT customer, SUM(amount) AS total FROM ERA_orders WINDOW TUMBLING (SIZE 1000 DAYS) GROUP BY customer;
CREATE TABLE ERA_sessions WITH (KAFKA_TOPIC='ERA-sql-sessions') AS
  SELECT customer, SUM(amount) AS total FROM ERA_orders WINDOW SESSION (2 HOURS) GROUP BY customer;
CREATE TABLE ERA_cities WITH (KAFKA_TOPIC='ERA-sql-cities') AS
  SELECT place->city AS city, COUNT(*) AS n FROM ERA_customers GROUP BY place->city;
CREATE STREAM ERA_shipped WITH (KAFKA_TOPIC='ERA-sql-shipped') AS
  SELECT o.customer, o.id, c.place->city AS city FROM ERA_orders o JOIN ERA_customers c ON o.customer = c.name;
CREATE STREAM ERA_paid WITH (KAFKA_TOPIC='ERA-sql-paid') AS
  SELECT o.id AS id, o.amount, p.method FROM ERA_orders o JOIN ERA_payments p WITHIN 2 HOURS GRACE PERIOD 1 HOUR ON o.id = p.id;
CREATE STREAM ERA_methods (id INT KEY, method STRING)
  WITH (KAFKA_TOPIC='ERA-sql-methods', VALUE_FORMAT='JSON_SR', PARTITIONS=2);
INSERT INTO ERA_methods WITH (QUERY_ID='ERA_paused') SELECT id, method FROM ERA_payments;

INSERT INTO ERA_customers VALUES ('ann', STRUCT(city := 'Oslo', zip := 1));
INSERT INTO ERA_customers VALUES ('bob', STRUCT(city := 'Oslo', zip := 2));
FLUSH;
INSERT INTO ERA_orders VALUES (1, 'ann', 10);
INSERT INTO ERA_orders VALUES (2, 'ann', 40);
INSERT INTO ERA_orders VALUES (3, 'bob', 5);
INSERT INTO ERA_payments VALUES (1, 'card');
FLUSH;
PAUSE ERA_paused;
INSERT INTO ERA_payments VALUES (4, 'advance');
