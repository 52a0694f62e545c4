-- Each driver's latest position. A new record for a driver replaces the previous one.
CREATE TABLE positions (driver STRING PRIMARY KEY, zone STRING, free BOOLEAN)
  WITH (KAFKA_TOPIC='positions', VALUE_FORMAT='JSON', PARTITIONS=3);

CREATE STREAM requests (rider STRING KEY, zone STRING)
  WITH (KAFKA_TOPIC='requests', VALUE_FORMAT='JSON', PARTITIONS=2);

-- A driver who moves or takes a trip leaves the old zone's count.
CREATE TABLE supply AS
  SELECT zone, COUNT(*) AS drivers FROM positions WHERE free GROUP BY zone;

-- The price factor is the requests of five minutes per free driver, from 1 to 3.
CREATE TABLE surge AS
  SELECT r.zone AS zone,
         LEAST(3, GREATEST(1, CAST(COUNT(*) AS DOUBLE) / LATEST_BY_OFFSET(GREATEST(s.drivers, 1)))) AS factor
  FROM requests r LEFT JOIN supply s ON r.zone = s.zone
  WINDOW TUMBLING (SIZE 5 MINUTES, GRACE PERIOD 30 SECONDS, RETENTION 1 DAY)
  GROUP BY r.zone;
