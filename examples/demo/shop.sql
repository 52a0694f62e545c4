CREATE STREAM orders (customer STRING KEY, id STRING, store STRING, item STRING, quantity INT, cents INT)
  WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');

CREATE STREAM large_orders WITH (KAFKA_TOPIC='large-orders', RETENTION_MS=3600000) AS
  SELECT * FROM orders WHERE cents >= 5000;

CREATE TABLE revenue WITH (KAFKA_TOPIC='revenue') AS
  SELECT item, COUNT(*) AS orders, SUM(cents) AS cents FROM orders
  WINDOW TUMBLING (SIZE 1 MINUTE, RETENTION 1 HOUR, GRACE PERIOD 1 MINUTE)
  GROUP BY item;

-- clicks is a Kinesis stream. Its partition key is the key.
CREATE STREAM clicks (customer STRING KEY, page STRING)
  WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');

CREATE TABLE page_views WITH (KAFKA_TOPIC='page-views') AS
  SELECT page, COUNT(*) AS views FROM clicks GROUP BY page;
