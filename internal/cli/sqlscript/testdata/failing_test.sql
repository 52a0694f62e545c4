RUN SCRIPT 'orders.sql';
INSERT INTO orders (id, customer, total) VALUES (1, 'ann', 250);

--@test: another value
ASSERT VALUES large (id, customer) VALUES (1, 'bob');
--@test: NULL is not zero
ASSERT VALUES large (id, tags) VALUES (NULL, NULL);
--@test: no further record
ASSERT VALUES large (id) VALUES (1);
ASSERT VALUES large (id) VALUES (1);
--@test: no tombstone
ASSERT NULL VALUES large KEY (1);
--@test: an unknown column
ASSERT VALUES large (costumer) VALUES ('ann');
--@test: too few values
ASSERT VALUES large VALUES (1);
--@test: other columns
ASSERT STREAM large (id INT, customer STRING);
--@test: another kind
ASSERT TABLE large;
--@test: another property
ASSERT STREAM large WITH (KAFKA_TOPIC = 'large');
--@test: no error
--@expected.error: any
--@test: another error
--@expected.message: is full
DROP STREAM lrage;
--@test: a SELECT
SELECT * FROM large;
--@test: a script that runs itself
RUN SCRIPT 'itself.sql';
