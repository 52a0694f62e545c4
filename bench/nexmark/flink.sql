-- sources
CREATE TABLE persons (id BIGINT, name STRING, emailAddress STRING, creditCard STRING, city STRING, state STRING, `dateTime` BIGINT, extra STRING,
  ts AS TO_TIMESTAMP_LTZ(`dateTime`, 3), WATERMARK FOR ts AS ts - INTERVAL '4' SECOND) WITH ('topic' = '${job}-persons', ${source});
CREATE TABLE auctions (id BIGINT, itemName STRING, description STRING, initialBid BIGINT, reserve BIGINT, `dateTime` BIGINT, expires BIGINT,
  seller BIGINT, category BIGINT, extra STRING,
  ts AS TO_TIMESTAMP_LTZ(`dateTime`, 3), WATERMARK FOR ts AS ts - INTERVAL '4' SECOND) WITH ('topic' = '${job}-auctions', ${source});
CREATE TABLE bids (auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, `dateTime` BIGINT, extra STRING,
  ts AS TO_TIMESTAMP_LTZ(`dateTime`, 3), WATERMARK FOR ts AS ts - INTERVAL '4' SECOND) WITH ('topic' = '${job}-bids', ${source});
CREATE TABLE untimed_bids (auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, `dateTime` BIGINT, extra STRING)
  WITH ('topic' = '${job}-bids', ${source});

-- q0
CREATE TABLE results (auction BIGINT, bidder BIGINT, price BIGINT, `dateTime` BIGINT, extra STRING) WITH (${stream});
INSERT INTO results SELECT auction, bidder, price, `dateTime`, extra FROM untimed_bids;

-- q1
CREATE TABLE results (auction BIGINT, bidder BIGINT, price DECIMAL(23, 3), `dateTime` BIGINT, extra STRING) WITH (${stream});
INSERT INTO results SELECT auction, bidder, 0.908 * price, `dateTime`, extra FROM untimed_bids;

-- q2
CREATE TABLE results (auction BIGINT, price BIGINT) WITH (${stream});
INSERT INTO results SELECT auction, price FROM untimed_bids WHERE MOD(auction, 123) = 0;

-- q14
CREATE TABLE results (auction BIGINT, bidder BIGINT, price DECIMAL(23, 3), bidTimeType STRING, `dateTime` BIGINT, extra STRING, letters INT)
  WITH (${stream});
INSERT INTO results SELECT auction, bidder, 0.908 * price,
  CASE WHEN MOD(`dateTime` / 3600000, 24) BETWEEN 8 AND 18 THEN 'dayTime'
       WHEN MOD(`dateTime` / 3600000, 24) <= 6 OR MOD(`dateTime` / 3600000, 24) >= 20 THEN 'nightTime'
       ELSE 'otherTime' END,
  `dateTime`, extra, CHAR_LENGTH(extra) - CHAR_LENGTH(REPLACE(extra, 'c', ''))
FROM untimed_bids WHERE 0.908 * price > 1000000 AND 0.908 * price < 50000000;

-- q21
CREATE TABLE results (auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, channelId STRING) WITH (${stream});
INSERT INTO results SELECT auction, bidder, price, channel,
  CASE WHEN LOWER(channel) = 'apple' THEN '0' WHEN LOWER(channel) = 'google' THEN '1'
       WHEN LOWER(channel) = 'facebook' THEN '2' WHEN LOWER(channel) = 'baidu' THEN '3'
       ELSE REGEXP_EXTRACT(url, '(&|^)channel_id=([^&]*)', 2) END
FROM untimed_bids
WHERE LOWER(channel) IN ('apple', 'google', 'facebook', 'baidu') OR REGEXP_EXTRACT(url, '(&|^)channel_id=([^&]*)', 2) IS NOT NULL;

-- q22
CREATE TABLE results (auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, dir1 STRING, dir2 STRING, dir3 STRING) WITH (${stream});
INSERT INTO results SELECT auction, bidder, price, channel, SPLIT_INDEX(url, '/', 3), SPLIT_INDEX(url, '/', 4), SPLIT_INDEX(url, '/', 5)
FROM untimed_bids;

-- q3
CREATE TABLE results (name STRING, city STRING, state STRING, id BIGINT) WITH (${stream});
INSERT INTO results SELECT p.name, p.city, p.state, a.id FROM auctions a JOIN persons p ON a.seller = p.id
WHERE a.category = 10 AND p.state IN ('OR', 'ID', 'CA');

-- q8
CREATE TABLE results (id BIGINT, name STRING, startTime BIGINT) WITH (${stream});
INSERT INTO results SELECT p.id, p.name, CAST(TIMESTAMPDIFF(SECOND, TIMESTAMP '1970-01-01 00:00:00', p.window_start) AS BIGINT) * 1000
FROM (SELECT id, name, window_start, window_end FROM TABLE(TUMBLE(TABLE persons, DESCRIPTOR(ts), INTERVAL '10' SECOND))
      GROUP BY id, name, window_start, window_end) p
JOIN (SELECT seller, window_start, window_end FROM TABLE(TUMBLE(TABLE auctions, DESCRIPTOR(ts), INTERVAL '10' SECOND))
      GROUP BY seller, window_start, window_end) a
ON p.id = a.seller AND p.window_start = a.window_start AND p.window_end = a.window_end;

-- q13
CREATE TABLE results (auction BIGINT, bidder BIGINT, price BIGINT, `dateTime` BIGINT, label STRING) WITH (${stream});
INSERT INTO results SELECT auction, bidder, price, `dateTime`, label FROM untimed_bids, LATERAL TABLE(side(MOD(auction, 10000))) AS s(label);

-- q20
SET state.backend.type = rocksdb;
CREATE TABLE results (auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, `dateTime` BIGINT, extra STRING,
  itemName STRING, description STRING, initialBid BIGINT, reserve BIGINT, auctionTime BIGINT, expires BIGINT, seller BIGINT, category BIGINT,
  auctionExtra STRING) WITH (${stream});
INSERT INTO results SELECT auction, bidder, price, channel, url, b.`dateTime`, b.extra,
  itemName, description, initialBid, reserve, a.`dateTime`, expires, seller, category, a.extra
FROM untimed_bids b JOIN auctions a ON b.auction = a.id WHERE a.category = 10;

-- q5
CREATE TABLE results (startTime BIGINT, auction BIGINT, num BIGINT) WITH (${stream});
INSERT INTO results SELECT CAST(TIMESTAMPDIFF(SECOND, TIMESTAMP '1970-01-01 00:00:00', window_start) AS BIGINT) * 1000, auction, num
FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY window_start, window_end ORDER BY num DESC, auction) AS place
      FROM (SELECT auction, COUNT(*) AS num, window_start, window_end
            FROM TABLE(HOP(TABLE bids, DESCRIPTOR(ts), INTERVAL '2' SECOND, INTERVAL '10' SECOND))
            GROUP BY auction, window_start, window_end))
WHERE place <= 1;

-- q7
CREATE TABLE results (startTime BIGINT, auction BIGINT, bidder BIGINT, price BIGINT, `dateTime` BIGINT, extra STRING) WITH (${stream});
INSERT INTO results SELECT `dateTime` / 10000 * 10000, auction, bidder, price, `dateTime`, extra
FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY window_start, window_end ORDER BY price DESC, `dateTime`) AS place
      FROM TABLE(TUMBLE(TABLE bids, DESCRIPTOR(ts), INTERVAL '10' SECOND)))
WHERE place <= 1;

-- q11
CREATE TABLE results (bidder BIGINT, num BIGINT, startTime BIGINT, endTime BIGINT) WITH (${stream});
INSERT INTO results SELECT bidder, COUNT(*), MIN(`dateTime`), MAX(`dateTime`) FROM bids GROUP BY bidder, SESSION(ts, INTERVAL '10' SECOND);

-- q15
CREATE TABLE results (bidDay STRING, bids BIGINT, bids1 BIGINT, bids2 BIGINT, bids3 BIGINT,
  bidders BIGINT, bidders1 BIGINT, bidders2 BIGINT, bidders3 BIGINT, auctions BIGINT, auctions1 BIGINT, auctions2 BIGINT, auctions3 BIGINT,
  PRIMARY KEY (bidDay) NOT ENFORCED) WITH (${table});
INSERT INTO results SELECT bidDay,
  COUNT(*),
  COUNT(*) FILTER (WHERE price < 10000),
  COUNT(*) FILTER (WHERE price >= 10000 AND price < 1000000),
  COUNT(*) FILTER (WHERE price >= 1000000),
  COUNT(DISTINCT bidder),
  COUNT(DISTINCT bidder) FILTER (WHERE price < 10000),
  COUNT(DISTINCT bidder) FILTER (WHERE price >= 10000 AND price < 1000000),
  COUNT(DISTINCT bidder) FILTER (WHERE price >= 1000000),
  COUNT(DISTINCT auction),
  COUNT(DISTINCT auction) FILTER (WHERE price < 10000),
  COUNT(DISTINCT auction) FILTER (WHERE price >= 10000 AND price < 1000000),
  COUNT(DISTINCT auction) FILTER (WHERE price >= 1000000)
FROM (SELECT DATE_FORMAT(TO_TIMESTAMP_LTZ(`dateTime`, 3), 'yyyy-MM-dd') AS bidDay, auction, bidder, price FROM untimed_bids)
GROUP BY bidDay;

-- q17
CREATE TABLE results (auction BIGINT, bidDay STRING, bids BIGINT, bids1 BIGINT, bids2 BIGINT, bids3 BIGINT,
  minPrice BIGINT, maxPrice BIGINT, avgPrice BIGINT, sumPrice BIGINT, PRIMARY KEY (auction, bidDay) NOT ENFORCED) WITH (${table});
INSERT INTO results SELECT auction, bidDay,
  COUNT(*),
  COUNT(*) FILTER (WHERE price < 10000),
  COUNT(*) FILTER (WHERE price >= 10000 AND price < 1000000),
  COUNT(*) FILTER (WHERE price >= 1000000),
  MIN(price), MAX(price), AVG(price), SUM(price)
FROM (SELECT DATE_FORMAT(TO_TIMESTAMP_LTZ(`dateTime`, 3), 'yyyy-MM-dd') AS bidDay, auction, price FROM untimed_bids)
GROUP BY auction, bidDay;

-- q18
SET state.backend.type = rocksdb;
SET table.exec.deduplicate.mini-batch.compact-changes-enabled = true;
CREATE TABLE results (auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, `dateTime` BIGINT, extra STRING,
  PRIMARY KEY (bidder, auction) NOT ENFORCED) WITH (${table});
INSERT INTO results SELECT auction, bidder, price, channel, url, `dateTime`, extra
FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY bidder, auction ORDER BY ts DESC) AS place FROM bids) WHERE place = 1;

-- q19
SET state.backend.type = rocksdb;
CREATE TABLE results (place BIGINT, auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, `dateTime` BIGINT, extra STRING,
  PRIMARY KEY (auction, place) NOT ENFORCED) WITH (${table});
INSERT INTO results SELECT place, auction, bidder, price, channel, url, `dateTime`, extra
FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY auction ORDER BY price DESC, `dateTime`) AS place FROM untimed_bids) WHERE place <= 10;
