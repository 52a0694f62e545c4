import java.util.*;
import java.util.function.BiConsumer;
import redis.clients.jedis.*;
import redis.clients.jedis.args.StreamDeletionPolicy;
import redis.clients.jedis.params.*;
import redis.clients.jedis.resps.*;

/** Round trips of Jedis over streams: java JedisStreams.java ADDRESS. */
public class JedisStreams {
    static final Map<String, String> FIELDS = Map.of("name", "Ada", "city", "Z\u00fcrich");
    static final StreamEntryID START = new StreamEntryID();

    static void expect(Object got, Object want) {
        if (!Objects.equals(got, want)) throw new IllegalStateException(got + ", want " + want);
    }

    static void pipeline(Jedis j, String key) {
        try (Pipeline p = j.pipelined()) {
            for (int i = 0; i < 500; i++) p.xadd(key, XAddParams.xAddParams().maxLen(300), FIELDS);
        }
        List<StreamEntry> all = j.xrange(key, "-", "+");
        expect(all.size(), 300);
        expect(all.get(0).getFields(), FIELDS);
        expect(j.xread(XReadParams.xReadParams().block(0), Map.of(key, all.get(297).getID())).get(0).getValue().size(), 2);
        expect(j.xinfoStream(key).getLastGeneratedId(), all.get(299).getID());
    }

    static void group(Jedis j, String key) {
        j.xgroupCreate(key, "g", START, true);
        StreamEntryID id = j.xadd(key, StreamEntryID.NEW_ENTRY, FIELDS);
        var fresh = Map.of(key, StreamEntryID.XREADGROUP_UNDELIVERED_ENTRY);
        expect(j.xreadGroup("g", "ann", XReadGroupParams.xReadGroupParams().block(0), fresh).get(0).getValue().get(0).getID(), id);
        expect(j.xautoclaim(key, "g", "bob", 0, START, new XAutoClaimParams()).getValue().size(), 1);
        expect(j.xpending(key, "g").getConsumerMessageCount(), Map.of("bob", 1L));
        expect(j.xreadGroup("g", "cy", XReadGroupParams.xReadGroupParams().claim(0), fresh).get(0).getValue().get(0).getDeliveredCount(), 2L);
        expect(j.xinfoStreamFull(key).getGroups().get(0).getConsumers().size(), 3);
        expect(j.xackdel(key, "g", StreamDeletionPolicy.ACKNOWLEDGED, id), List.of(StreamEntryDeletionResult.DELETED));
    }

    static void transaction(Jedis j, String key) {
        Transaction t = j.multi();
        for (int i = 0; i < 2; i++) t.xadd(key, XAddParams.xAddParams().idmp("producer", "1"), FIELDS);
        t.expire(key, 600);
        List<Object> answers = t.exec();
        expect(answers, List.of(answers.get(0), answers.get(0), 1L));
        expect(j.xlen(key), 1L);
    }

    public static void main(String[] args) {
        Map<String, BiConsumer<Jedis, String>> tests =
            Map.of("pipeline", JedisStreams::pipeline, "group", JedisStreams::group, "transaction", JedisStreams::transaction);
        for (RedisProtocol protocol : List.of(RedisProtocol.RESP2, RedisProtocol.RESP3)) {
            var config = DefaultJedisClientConfig.builder().protocol(protocol).timeoutMillis(30_000).build();
            tests.forEach((test, run) -> {
                String name = protocol + ":" + test;
                try (Jedis j = new Jedis(HostAndPort.from(args[0]), config)) {
                    run.accept(j, name);
                    System.out.println("ok " + name);
                } catch (RuntimeException e) {
                    System.out.println("FAIL " + name + " " + e);
                }
            });
        }
    }
}
