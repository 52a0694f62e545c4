import com.fasterxml.jackson.annotation.JsonUnwrapped;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.ObjectReader;
import com.fasterxml.jackson.module.blackbird.BlackbirdModule;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;

/** Rows has the events, the results and their encodings. A query decodes the smallest class that has its fields. */
public final class Rows {
  private static final ObjectMapper JSON =
      new ObjectMapper().registerModule(new BlackbirdModule()).disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES);

  static <T> Serde<T> json(Class<T> type) {
    ObjectReader reader = JSON.readerFor(type);
    return Serdes.serdeFrom((topic, row) -> {
      try {
        return row == null ? null : JSON.writeValueAsBytes(row);
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }, (topic, bytes) -> {
      try {
        return bytes == null ? null : reader.<T>readValue(bytes);
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    });
  }

  /** LONGS encodes state and internal records that consist of numbers. */
  static final Serde<long[]> LONGS = Serdes.serdeFrom((topic, numbers) -> {
    if (numbers == null) {
      return null;
    }
    ByteBuffer bytes = ByteBuffer.allocate(8 * numbers.length);
    bytes.asLongBuffer().put(numbers);
    return bytes.array();
  }, (topic, bytes) -> {
    if (bytes == null) {
      return null;
    }
    long[] numbers = new long[bytes.length / 8];
    ByteBuffer.wrap(bytes).asLongBuffer().get(numbers);
    return numbers;
  });

  public static class Price { public long auction, bidder, price, dateTime; }
  public static class Note extends Price { public String extra; }
  public static class Link extends Price { public String channel, url; }
  public static class Bid extends Link { public String extra; }
  public static class Person { public long id, dateTime; public String name, city, state; }
  public static class Offer { public long id, seller, category, dateTime; }
  public static class Auction extends Offer { public long initialBid, reserve, expires; public String itemName, description, extra; }
  public static class Side { public String label; }

  public record Q1(long auction, long bidder, BigDecimal price, long dateTime, String extra) {}
  public record Q2(long auction, long price) {}
  public record Q3(String name, String city, String state, long id) {}
  public record Q5(long startTime, long auction, long num) {}
  public record Q7(long startTime, @JsonUnwrapped Note bid) {}
  public record Q8(long id, String name, long startTime) {}
  public record Q11(long bidder, long num, long startTime, long endTime) {}
  public record Q13(long auction, long bidder, long price, long dateTime, String label) {}
  public record Q14(long auction, long bidder, BigDecimal price, String bidTimeType, long dateTime, String extra, int letters) {}
  public record Q15(String bidDay, long bids, long bids1, long bids2, long bids3, long bidders, long bidders1, long bidders2, long bidders3,
      long auctions, long auctions1, long auctions2, long auctions3) {}
  public record Q17(long auction, String bidDay, long bids, long bids1, long bids2, long bids3,
      long minPrice, long maxPrice, long avgPrice, long sumPrice) {}
  public record Q19(long place, @JsonUnwrapped Bid bid) {}
  public record Q20(@JsonUnwrapped Bid bid, String itemName, String description, long initialBid, long reserve, long auctionTime,
      long expires, long seller, long category, String auctionExtra) {}
  public record Q21(long auction, long bidder, long price, String channel, String channelId) {}
  public record Q22(long auction, long bidder, long price, String channel, String dir1, String dir2, String dir3) {}
}
