-- sources
CREATE STREAM persons (k BIGINT KEY, id BIGINT, name STRING, emailAddress STRING, creditCard STRING, city STRING, state STRING,
  dateTime BIGINT, extra STRING) WITH (KAFKA_TOPIC='${job}-persons', VALUE_FORMAT='JSON');
CREATE STREAM auctions (k BIGINT KEY, id BIGINT, itemName STRING, description STRING, initialBid BIGINT, reserve BIGINT,
  dateTime BIGINT, expires BIGINT, seller BIGINT, category BIGINT, extra STRING) WITH (KAFKA_TOPIC='${job}-auctions', VALUE_FORMAT='JSON');
CREATE STREAM bids (k BIGINT KEY, auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING,
  dateTime BIGINT, extra STRING) WITH (KAFKA_TOPIC='${job}-bids', VALUE_FORMAT='JSON');
CREATE TABLE side (k BIGINT PRIMARY KEY, label STRING) WITH (KAFKA_TOPIC='${job}-side', VALUE_FORMAT='JSON');

-- q0
CREATE STREAM results WITH (KAFKA_TOPIC='${job}-results') AS
SELECT k, auction, bidder, price, dateTime, extra FROM bids;

-- q1
CREATE STREAM results WITH (KAFKA_TOPIC='${job}-results') AS
SELECT k, auction, bidder, 0.908 * price AS price, dateTime, extra FROM bids;

-- q2
CREATE STREAM results WITH (KAFKA_TOPIC='${job}-results') AS
SELECT k, auction, price FROM bids WHERE auction % 123 = 0;

-- q14
CREATE STREAM results WITH (KAFKA_TOPIC='${job}-results') AS
SELECT k, auction, bidder, 0.908 * price AS price,
  CASE WHEN dateTime / 3600000 % 24 BETWEEN 8 AND 18 THEN 'dayTime'
       WHEN dateTime / 3600000 % 24 <= 6 OR dateTime / 3600000 % 24 >= 20 THEN 'nightTime'
       ELSE 'otherTime' END AS bidTimeType,
  dateTime, extra, LEN(extra) - LEN(REPLACE(extra, 'c', '')) AS letters
FROM bids WHERE 0.908 * price > 1000000 AND 0.908 * price < 50000000;

-- q21
CREATE STREAM results WITH (KAFKA_TOPIC='${job}-results') AS
SELECT k, auction, bidder, price, channel,
  CASE WHEN LCASE(channel) = 'apple' THEN '0' WHEN LCASE(channel) = 'google' THEN '1'
       WHEN LCASE(channel) = 'facebook' THEN '2' WHEN LCASE(channel) = 'baidu' THEN '3'
       ELSE REGEXP_EXTRACT('(&|^)channel_id=([^&]*)', url, 2) END AS channelId
FROM bids
WHERE LCASE(channel) IN ('apple', 'google', 'facebook', 'baidu') OR REGEXP_EXTRACT('(&|^)channel_id=([^&]*)', url, 2) IS NOT NULL;

-- q22
CREATE STREAM results WITH (KAFKA_TOPIC='${job}-results') AS
SELECT k, auction, bidder, price, channel, SPLIT(url, '/')[4] AS dir1, SPLIT(url, '/')[5] AS dir2, SPLIT(url, '/')[6] AS dir3 FROM bids;

-- q3
CREATE STREAM results WITH (KAFKA_TOPIC='${job}-results') AS
SELECT a.seller AS k, p.name AS name, p.city AS city, p.state AS state, a.id AS id
FROM auctions a JOIN persons p WITHIN 1 HOUR ON a.seller = p.id
WHERE a.category = 10 AND p.state IN ('OR', 'ID', 'CA');

-- q8
CREATE TABLE results WITH (KAFKA_TOPIC='${job}-results') AS
SELECT p.id AS k, AS_VALUE(p.id) AS id, LATEST_BY_OFFSET(p.name) AS name, WINDOWSTART AS startTime
FROM persons p JOIN auctions a WITHIN 10 SECONDS ON p.id = a.seller
WINDOW TUMBLING (SIZE 10 SECONDS, GRACE PERIOD 4 SECONDS)
WHERE p.dateTime / 10000 = a.dateTime / 10000
GROUP BY p.id EMIT FINAL;

-- q13
CREATE STREAM results WITH (KAFKA_TOPIC='${job}-results') AS
SELECT s.k AS k, auction, bidder, price, dateTime, label FROM bids b JOIN side s ON b.auction % 10000 = s.k;

-- q20
CREATE STREAM results WITH (KAFKA_TOPIC='${job}-results') AS
SELECT auction AS k, AS_VALUE(auction) AS auction, bidder, price, channel, url, b.dateTime AS dateTime, b.extra AS extra,
  itemName, description, initialBid, reserve, a.dateTime AS auctionTime, expires, seller, category, a.extra AS auctionExtra
FROM bids b JOIN auctions a WITHIN 1 HOUR ON b.auction = a.id
WHERE a.category = 10;

-- q5
CREATE TABLE results WITH (KAFKA_TOPIC='${job}-results') AS
SELECT WINDOWSTART AS k, AS_VALUE(WINDOWSTART) AS startTime, auction, num
FROM (SELECT auction, COUNT(*) AS num FROM bids
      WINDOW HOPPING (SIZE 10 SECONDS, ADVANCE BY 2 SECONDS, GRACE PERIOD 4 SECONDS) GROUP BY auction EMIT FINAL)
QUALIFY ROW_NUMBER() OVER (PARTITION BY WINDOWSTART ORDER BY num DESC, auction) = 1;

-- q7
CREATE TABLE results WITH (KAFKA_TOPIC='${job}-results') AS
SELECT dateTime / 10000 AS k, dateTime / 10000 * 10000 AS startTime, auction, bidder, price, dateTime, extra FROM bids
QUALIFY ROW_NUMBER() OVER (PARTITION BY dateTime / 10000 ORDER BY price DESC, dateTime) = 1;

-- q11
CREATE TABLE results WITH (KAFKA_TOPIC='${job}-results') AS
SELECT bidder AS k, AS_VALUE(bidder) AS bidder, COUNT(*) AS num, WINDOWSTART AS startTime, WINDOWEND AS endTime
FROM bids WINDOW SESSION (10 SECONDS, GRACE PERIOD 4 SECONDS) GROUP BY bidder EMIT FINAL;

-- q15
CREATE TABLE results WITH (KAFKA_TOPIC='${job}-results') AS
SELECT bidDay AS k, AS_VALUE(bidDay) AS bidDay,
  COUNT(*) AS bids,
  COUNT(CASE WHEN price < 10000 THEN 1 END) AS bids1,
  COUNT(CASE WHEN price >= 10000 AND price < 1000000 THEN 1 END) AS bids2,
  COUNT(CASE WHEN price >= 1000000 THEN 1 END) AS bids3,
  COUNT(DISTINCT bidder) AS bidders,
  COUNT(DISTINCT CASE WHEN price < 10000 THEN bidder END) AS bidders1,
  COUNT(DISTINCT CASE WHEN price >= 10000 AND price < 1000000 THEN bidder END) AS bidders2,
  COUNT(DISTINCT CASE WHEN price >= 1000000 THEN bidder END) AS bidders3,
  COUNT(DISTINCT auction) AS auctions,
  COUNT(DISTINCT CASE WHEN price < 10000 THEN auction END) AS auctions1,
  COUNT(DISTINCT CASE WHEN price >= 10000 AND price < 1000000 THEN auction END) AS auctions2,
  COUNT(DISTINCT CASE WHEN price >= 1000000 THEN auction END) AS auctions3
FROM (SELECT FORMAT_TIMESTAMP(FROM_UNIXTIME(dateTime), 'yyyy-MM-dd') AS bidDay, auction, bidder, price FROM bids)
GROUP BY bidDay;

-- q17
CREATE TABLE results WITH (KAFKA_TOPIC='${job}-results', KEY_FORMAT='JSON') AS
SELECT auction AS k1, bidDay AS k2, AS_VALUE(auction) AS auction, AS_VALUE(bidDay) AS bidDay,
  COUNT(*) AS bids,
  COUNT(CASE WHEN price < 10000 THEN 1 END) AS bids1,
  COUNT(CASE WHEN price >= 10000 AND price < 1000000 THEN 1 END) AS bids2,
  COUNT(CASE WHEN price >= 1000000 THEN 1 END) AS bids3,
  MIN(price) AS minPrice, MAX(price) AS maxPrice, SUM(price) / COUNT(*) AS avgPrice, SUM(price) AS sumPrice
FROM (SELECT FORMAT_TIMESTAMP(FROM_UNIXTIME(dateTime), 'yyyy-MM-dd') AS bidDay, auction, price FROM bids)
GROUP BY auction, bidDay;

-- q18
CREATE TABLE results WITH (KAFKA_TOPIC='${job}-results', KEY_FORMAT='JSON') AS
SELECT bidder AS k1, auction AS k2, AS_VALUE(auction) AS auction, AS_VALUE(bidder) AS bidder, price, channel, url, dateTime, extra FROM bids
QUALIFY ROW_NUMBER() OVER (PARTITION BY bidder, auction ORDER BY dateTime DESC) = 1;

-- q19
CREATE TABLE results WITH (KAFKA_TOPIC='${job}-results', KEY_FORMAT='JSON') AS
SELECT auction AS k1, ROW_NUMBER() OVER (PARTITION BY auction ORDER BY price DESC, dateTime) AS k2,
  AS_VALUE(ROW_NUMBER() OVER (PARTITION BY auction ORDER BY price DESC, dateTime)) AS place,
  AS_VALUE(auction) AS auction, bidder, price, channel, url, dateTime, extra
FROM bids QUALIFY ROW_NUMBER() OVER (PARTITION BY auction ORDER BY price DESC, dateTime) <= 10;

-- pull
CREATE TABLE results WITH (KAFKA_TOPIC='${job}-results') AS
SELECT auction, COUNT(*) AS num, MAX(price) AS maxPrice FROM bids GROUP BY auction;
