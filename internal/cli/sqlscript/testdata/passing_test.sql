RUN SCRIPT 'orders.sql';

--@test: only the listed columns are compared, and maps in any order
INSERT INTO orders (id, total) VALUES (1, 5);
INSERT INTO orders (ROWTIME, id, customer, total, tags) VALUES (7, 2, 'ann', 250, MAP('a' := 1, 'b' := 2));
ASSERT VALUES large (tags, total, ROWTIME) VALUES (MAP('b' := 2, 'a' := 1), 250.0, 7);
ASSERT VALUES orders VALUES (1, NULL, 5, NULL);
ASSERT STREAM large (customer STRING, id INT KEY, total DECIMAL(8, 2), tags MAP<STRING, INT>)
  WITH (KAFKA_TOPIC = 'LARGE', VALUE_FORMAT = 'avro', PARTITIONS = 1);

--@test: a table has every change, and tombstones
CREATE TABLE rare AS SELECT customer, COUNT(*) AS n FROM orders GROUP BY customer HAVING COUNT(*) < 2;
INSERT INTO orders (id, customer) VALUES (1, 'ann');
INSERT INTO orders (id, customer) VALUES (2, 'ann');
ASSERT VALUES rare VALUES ('ann', 1);
ASSERT NULL VALUES rare (customer) KEY ('ann');

--@test: windows
CREATE TABLE counts AS SELECT customer, COUNT(*) AS n FROM orders WINDOW TUMBLING (SIZE 1 SECOND) GROUP BY customer;
INSERT INTO orders (ROWTIME, customer) VALUES (1500, 'ann');
ASSERT VALUES counts (WINDOWSTART, WINDOWEND, n) VALUES (1000, 2000, 1);

--@test: unchecked records and failed expressions are reported
CREATE STREAM ratios AS SELECT id, 1 / id AS ratio FROM orders;
INSERT INTO orders (id, total) VALUES (0, 500);

--@test: an expected error
--@expected.error: any
--@expected.message: already exists
CREATE STREAM large AS SELECT * FROM orders;
