import java.math.BigDecimal;
import java.time.Duration;
import java.time.LocalDate;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.processor.api.ContextualFixedKeyProcessor;
import org.apache.kafka.streams.processor.api.FixedKeyRecord;
import org.apache.kafka.streams.state.KeyValueStore;
import org.apache.kafka.streams.state.Stores;

/** Queries has the Nexmark queries. Bids are keyed by auction, so grouping or joining them by auction needs no repartitioning. */
final class Queries {
  private static final Serde<Long> LONG = Serdes.Long();
  private static final Serde<long[]> LONGS = Rows.LONGS;
  private static final Duration TEN_SECONDS = Duration.ofSeconds(10), HOUR = Duration.ofHours(1), DAY = Duration.ofDays(1);
  private static final Duration GRACE = Duration.ofSeconds(4);
  /** Kafka Streams has no watermarks: where a task reads several partitions' records, the grace must cover their skew. */
  private static final Duration SKEW = DAY;
  private static final BigDecimal RATE = new BigDecimal("0.908"), LOW = BigDecimal.valueOf(1_000_000), HIGH = BigDecimal.valueOf(50_000_000);
  private static final Pattern CHANNEL_ID = Pattern.compile("(&|^)channel_id=([^&]*)");
  private static final Map<String, String> CHANNELS = Map.of("apple", "0", "google", "1", "facebook", "2", "baidu", "3");
  private static final Set<String> STATES = Set.of("OR", "ID", "CA");

  private final StreamsBuilder builder = new StreamsBuilder();
  private final String job;

  Queries(String job) {
    this.job = job;
  }

  Topology build(String query, Properties settings) {
    switch (query) {
      case "q0" -> write(read("bids", Rows.Note.class), LONG);
      case "q1" -> write(read("bids", Rows.Note.class).mapValues(b -> new Rows.Q1(b.auction, b.bidder, euros(b), b.dateTime, b.extra)), LONG);
      case "q2" -> write(read("bids", Rows.Price.class).filter((k, b) -> b.auction % 123 == 0).mapValues(b -> new Rows.Q2(b.auction, b.price)), LONG);
      case "q3" -> q3();
      case "q5" -> q5();
      case "q7" -> q7();
      case "q8" -> q8();
      case "q11" -> q11();
      case "q13" -> q13();
      case "q14" -> write(read("bids", Rows.Note.class).mapValues(Queries::q14).filter((k, row) -> row != null), LONG);
      case "q15" -> q15();
      case "q17" -> q17();
      case "q18" -> q18();
      case "q19" -> q19();
      case "q20" -> q20();
      case "q21" -> write(read("bids", Rows.Link.class).mapValues(Queries::q21).filter((k, row) -> row.channelId() != null), LONG);
      case "q22" -> write(read("bids", Rows.Link.class).mapValues(Queries::q22), LONG);
      default -> throw new IllegalArgumentException("there is no query " + query);
    }
    return builder.build(settings);
  }

  private <V> KStream<Long, V> read(String topic, Class<V> type) {
    return builder.stream(job + "-" + topic, Consumed.with(LONG, Rows.json(type)));
  }

  private <K, V> void write(KStream<K, V> rows, Serde<K> keys) {
    rows.mapValues(row -> (Object) row).to(job + "-results", Produced.with(keys, Rows.json(Object.class)));
  }

  private static BigDecimal euros(Rows.Price b) {
    return RATE.multiply(BigDecimal.valueOf(b.price));
  }

  private static Rows.Q14 q14(Rows.Note b) {
    BigDecimal price = euros(b);
    if (price.compareTo(LOW) <= 0 || price.compareTo(HIGH) >= 0) {
      return null;
    }
    long hour = b.dateTime / 3_600_000 % 24;
    String type = hour >= 8 && hour <= 18 ? "dayTime" : hour <= 6 || hour >= 20 ? "nightTime" : "otherTime";
    int letters = 0;
    for (int i = 0; i < b.extra.length(); i++) {
      letters += b.extra.charAt(i) == 'c' ? 1 : 0;
    }
    return new Rows.Q14(b.auction, b.bidder, price, type, b.dateTime, b.extra, letters);
  }

  private static Rows.Q21 q21(Rows.Link b) {
    String id = CHANNELS.get(b.channel.toLowerCase(Locale.ROOT));
    if (id == null) {
      Matcher match = CHANNEL_ID.matcher(b.url);
      id = match.find() ? match.group(2) : null;
    }
    return new Rows.Q21(b.auction, b.bidder, b.price, b.channel, id);
  }

  private static Rows.Q22 q22(Rows.Link b) {
    String[] parts = b.url.split("/");
    return new Rows.Q22(b.auction, b.bidder, b.price, b.channel, parts[3], parts[4], parts[5]);
  }

  private void q3() {
    var persons = read("persons", Rows.Person.class).filter((k, p) -> STATES.contains(p.state));
    write(read("auctions", Rows.Offer.class).filter((k, a) -> a.category == 10).selectKey((k, a) -> a.seller)
        .join(persons, (a, p) -> new Rows.Q3(p.name, p.city, p.state, a.id), JoinWindows.ofTimeDifferenceAndGrace(HOUR, SKEW),
            StreamJoined.with(LONG, Rows.json(Rows.Offer.class), Rows.json(Rows.Person.class))), LONG);
  }

  private void q8() {
    write(read("auctions", Rows.Offer.class).map((k, a) -> KeyValue.pair(a.seller, a.dateTime))
        .join(read("persons", Rows.Person.class),
            (time, p) -> time / 10_000 == p.dateTime / 10_000 ? new Rows.Q8(p.id, p.name, time / 10_000 * 10_000) : null,
            JoinWindows.ofTimeDifferenceAndGrace(TEN_SECONDS, SKEW), StreamJoined.with(LONG, LONG, Rows.json(Rows.Person.class)))
        .filter((k, row) -> row != null).groupByKey(Grouped.with(LONG, Rows.json(Rows.Q8.class))).reduce((a, b) -> a).toStream(), LONG);
  }

  private void q13() {
    GlobalKTable<Long, Rows.Side> side = builder.globalTable(job + "-side",
        Materialized.<Long, Rows.Side>as(Stores.inMemoryKeyValueStore("side")).withKeySerde(LONG).withValueSerde(Rows.json(Rows.Side.class)));
    write(read("bids", Rows.Price.class)
        .join(side, (k, b) -> b.auction % 10_000, (b, s) -> new Rows.Q13(b.auction, b.bidder, b.price, b.dateTime, s.label)), LONG);
  }

  private void q20() {
    write(read("bids", Rows.Bid.class).join(read("auctions", Rows.Auction.class).filter((k, a) -> a.category == 10),
        (b, a) -> new Rows.Q20(b, a.itemName, a.description, a.initialBid, a.reserve, a.dateTime, a.expires, a.seller, a.category, a.extra),
        JoinWindows.ofTimeDifferenceAndGrace(HOUR, SKEW), StreamJoined.with(LONG, Rows.json(Rows.Bid.class), Rows.json(Rows.Auction.class))), LONG);
  }

  /** Counts only rise, so the highest of all updates is the highest final count. */
  private void q5() {
    write(read("bids", Rows.Price.class).groupByKey()
        .windowedBy(TimeWindows.ofSizeAndGrace(TEN_SECONDS, GRACE).advanceBy(Duration.ofSeconds(2)))
        .count(Materialized.as(Materialized.StoreType.IN_MEMORY)).toStream()
        .map((w, n) -> KeyValue.pair(w.window().start(), new long[] {w.key(), n})).groupByKey(Grouped.with(LONG, LONGS))
        .reduce((a, b) -> b[1] > a[1] || b[1] == a[1] && b[0] < a[0] ? b : a).toStream()
        .mapValues((start, best) -> new Rows.Q5(start, best[0], best[1])), LONG);
  }

  /** Only each auction's highest bid is repartitioned. */
  private void q7() {
    Reducer<Rows.Note> higher = (a, b) -> b.price > a.price || b.price == a.price && b.dateTime < a.dateTime ? b : a;
    write(read("bids", Rows.Note.class).groupByKey().windowedBy(TimeWindows.ofSizeAndGrace(TEN_SECONDS, GRACE))
        .reduce(higher, Materialized.as(Materialized.StoreType.IN_MEMORY)).toStream()
        .groupBy((w, b) -> w.window().start(), Grouped.with(LONG, Rows.json(Rows.Note.class))).reduce(higher).toStream()
        .mapValues((start, b) -> new Rows.Q7(start, b)), LONG);
  }

  private void q11() {
    write(read("bids", Rows.Price.class).map((k, b) -> KeyValue.pair(b.bidder, 1L)).groupByKey(Grouped.with(LONG, LONG))
        .windowedBy(SessionWindows.ofInactivityGapAndGrace(TEN_SECONDS, SKEW)).count().toStream()
        .mapValues((w, n) -> n == null ? null : new Rows.Q11(w.key(), n, w.window().start(), w.window().end())),
        WindowedSerdes.sessionWindowedSerdeFrom(Long.class));
  }

  /** Returns for each key and day: the number of bids, their number in each price range, and the lowest, highest and total price. */
  private static KTable<Windowed<Long>, long[]> daily(KStream<Long, Long> prices) {
    return prices.groupByKey(Grouped.with(LONG, LONG)).windowedBy(TimeWindows.ofSizeAndGrace(DAY, SKEW))
        .aggregate(() -> new long[] {0, 0, 0, 0, Long.MAX_VALUE, 0, 0}, (k, price, s) -> {
          s[0]++;
          s[price < 10_000 ? 1 : price < 1_000_000 ? 2 : 3]++;
          s[4] = Math.min(s[4], price);
          s[5] = Math.max(s[5], price);
          s[6] += price;
          return s;
        }, Materialized.with(LONG, LONGS));
  }

  /** Returns for each day: four counts of bids, then four counts of the keys that have such bids. */
  private static KTable<Long, long[]> totals(KTable<Windowed<Long>, long[]> daily) {
    return daily.groupBy((w, s) -> KeyValue.pair(w.window().start(), Arrays.copyOf(s, 4)), Grouped.with(LONG, LONGS))
        .aggregate(() -> new long[8], (k, s, t) -> add(t, s, 1), (k, s, t) -> add(t, s, -1), Materialized.with(LONG, LONGS));
  }

  private static long[] add(long[] totals, long[] counts, int sign) {
    for (int i = 0; i < 4; i++) {
      totals[i] += sign * counts[i];
      totals[4 + i] += sign * Long.signum(counts[i]);
    }
    return totals;
  }

  private static String day(long ms) {
    return LocalDate.ofEpochDay(ms / DAY.toMillis()).toString();
  }

  private void q15() {
    var bids = read("bids", Rows.Price.class);
    write(totals(daily(bids.mapValues(b -> b.price)))
        .join(totals(daily(bids.map((k, b) -> KeyValue.pair(b.bidder, b.price)))), (a, b) -> new long[][] {a, b}).toStream()
        .mapValues((start, t) -> new Rows.Q15(day(start), t[0][0], t[0][1], t[0][2], t[0][3],
            t[1][4], t[1][5], t[1][6], t[1][7], t[0][4], t[0][5], t[0][6], t[0][7])), LONG);
  }

  private void q17() {
    write(daily(read("bids", Rows.Price.class).mapValues(b -> b.price)).toStream()
        .mapValues((w, s) -> new Rows.Q17(w.key(), day(w.window().start()), s[0], s[1], s[2], s[3], s[4], s[5], s[6] / s[0], s[6])),
        WindowedSerdes.timeWindowedSerdeFrom(Long.class, DAY.toMillis()));
  }

  /** All bids of a key are in one partition already, so the table needs no repartitioning. */
  private void q18() {
    builder.addStateStore(Stores.keyValueStoreBuilder(Stores.persistentKeyValueStore("latest"), LONGS, LONG).withCachingEnabled());
    write(read("bids", Rows.Bid.class).processValues(() -> new ContextualFixedKeyProcessor<Long, Rows.Bid, Rows.Bid>() {
      @Override
      public void process(FixedKeyRecord<Long, Rows.Bid> record) {
        KeyValueStore<long[], Long> latest = context().getStateStore("latest");
        long[] key = {record.value().auction, record.value().bidder};
        Long time = latest.get(key);
        if (time == null || time < record.value().dateTime) {
          latest.put(key, record.value().dateTime);
          context().forward(record);
        }
      }
    }, "latest").selectKey((k, b) -> new long[] {b.auction, b.bidder}), LONGS);
  }

  /** A small store of each auction's tenth price saves decoding its ten bids for a bid that is too low. */
  private void q19() {
    builder.addStateStore(Stores.keyValueStoreBuilder(Stores.persistentKeyValueStore("prices"), LONG, LONGS).withCachingEnabled());
    var candidates = read("bids", Rows.Bid.class).processValues(() -> new ContextualFixedKeyProcessor<Long, Rows.Bid, Rows.Bid>() {
      @Override
      public void process(FixedKeyRecord<Long, Rows.Bid> record) {
        KeyValueStore<Long, long[]> store = context().getStateStore("prices");
        long[] prices = store.get(record.key());
        prices = prices == null ? new long[10] : prices;
        if (record.value().price >= prices[0]) {
          prices[0] = record.value().price;
          Arrays.sort(prices);
          store.put(record.key(), prices);
          context().forward(record);
        }
      }
    }, "prices");
    Comparator<Rows.Bid> order = Comparator.<Rows.Bid>comparingLong(b -> -b.price).thenComparingLong(b -> b.dateTime);
    write(candidates.groupByKey(Grouped.with(LONG, Rows.json(Rows.Bid.class))).aggregate(() -> new Rows.Bid[0], (k, b, top) -> {
      Rows.Bid[] all = Arrays.copyOf(top, top.length + 1);
      all[top.length] = b;
      Arrays.sort(all, order);
      return Arrays.copyOf(all, Math.min(10, all.length));
    }, Materialized.with(LONG, Rows.json(Rows.Bid[].class))).toStream().flatMap((auction, top) -> {
      List<KeyValue<long[], Rows.Q19>> rows = new ArrayList<>();
      for (int i = 0; i < top.length; i++) {
        rows.add(KeyValue.pair(new long[] {auction, i + 1}, new Rows.Q19(i + 1, top[i])));
      }
      return rows;
    }), LONGS);
  }
}
