-- The release ran this script to write semantics.tar.zst.
SET 'auto.offset.reset'='earliest';
CREATE TABLE items (id STRING PRIMARY KEY, g STRING, v INT, price DECIMAL(10, 2)) WITH (KAFKA_TOPIC='items', VALUE_FORMAT='DELIMITED', PARTITIONS=1);
CREATE STREAM lines (id STRING KEY, line STRING) WITH (KAFKA_TOPIC='items', VALUE_FORMAT='KAFKA');
CREATE TABLE totals AS SELECT g, SUM(v / 3.0) AS thirds, SUM(v * 2) AS twice, SUM(price) AS price, STDDEV_SAMP(v) AS spread FROM items GROUP BY g;
INSERT INTO lines VALUES ('inexact', 'x,10,1');
INSERT INTO lines VALUES ('wrapped', 'x,2000000000,1');
INSERT INTO lines VALUES ('unrounded', 'x,300,0.30000000000000004');
INSERT INTO lines VALUES ('spaced', 'x, 600, 2.5');
INSERT INTO lines VALUES ('kept', 'x,3,1');
FLUSH;
