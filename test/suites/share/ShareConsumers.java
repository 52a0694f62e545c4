import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.InvalidRecordStateException;
import org.apache.kafka.common.serialization.*;

/** What applications do with KafkaShareConsumer. The argument is the server's address. */
public class ShareConsumers {
    static Map<String, Object> server;
    static Admin admin;

    public static void main(String[] args) throws Exception {
        server = Map.of("bootstrap.servers", args[0]);
        try (Admin a = Admin.create(server)) {
            admin = a;
            verdicts();
            recordLimit();
            expiry();
            committed();
        }
        System.out.println("all done");
    }

    static void verdicts() throws Exception {
        prepare("verdicts", "abcd", Map.of());
        try (var c = consumer("verdicts", Map.of())) {
            var r = expect(c, "a1 b1 c1 d1");
            c.acknowledge(r.get(0), AcknowledgeType.ACCEPT);
            c.acknowledge(r.get(1), AcknowledgeType.REJECT);
            c.acknowledge(r.get(2), AcknowledgeType.RELEASE);
            c.acknowledge(r.get(3), AcknowledgeType.ACCEPT);
            commit(c);
            c.acknowledge(expect(c, "c2").get(0), AcknowledgeType.RENEW);
            commit(c);
            expect(c, "c2");
            var group = admin.describeShareGroups(List.of("verdicts")).all().get().get("verdicts");
            same(group.members().iterator().next().assignment().topicPartitions(), "[verdicts-0]");
        }
        try (var c = consumer("verdicts", Map.of())) {
            expect(c, "c3");
        }
    }

    static void recordLimit() throws Exception {
        prepare("limit", "abcde", Map.of());
        Map<String, Object> two = Map.of("share.acquire.mode", "record_limit", "max.poll.records", 2);
        try (var c = consumer("limit", two); var d = consumer("limit", two)) {
            expect(c, "a1 b1");
            expect(d, "c1 d1");
        }
    }

    static void expiry() throws Exception {
        prepare("expiry", "a", Map.of("share.record.lock.duration.ms", "15000"));
        try (var slow = consumer("expiry", Map.of()); var other = consumer("expiry", Map.of())) {
            slow.acknowledge(expect(slow, "a1").get(0));
            expect(other, "a2");
            same(slow.commitSync().values().iterator().next().orElseThrow().getClass(), InvalidRecordStateException.class);
        }
    }

    static void committed() throws Exception {
        prepare("committed", "", Map.of("share.isolation.level", "read_committed"));
        try (var p = producer(Map.of("transactional.id", "committed"))) {
            p.initTransactions();
            for (String value : List.of("a", "aborted", "b")) {
                p.beginTransaction();
                p.send(new ProducerRecord<>("committed", value)).get();
                if (value.equals("aborted")) p.abortTransaction(); else p.commitTransaction();
            }
        }
        try (var c = consumer("committed", Map.of("share.acknowledgement.mode", "implicit"))) {
            expect(c, "a1 b1");
        }
    }

    /** Makes a topic with one batch of letters, and configures the group of the same name. */
    static void prepare(String name, String letters, Map<String, Object> settings) throws Exception {
        admin.createTopics(List.of(new NewTopic(name, 1, (short) 1))).all().get();
        var ops = new ArrayList<AlterConfigOp>();
        with(Map.of("share.auto.offset.reset", "earliest"), settings)
            .forEach((k, v) -> ops.add(new AlterConfigOp(new ConfigEntry(k, v.toString()), AlterConfigOp.OpType.SET)));
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, name), ops)).all().get();
        try (var p = producer(Map.of("linger.ms", 10000, "compression.type", "gzip"))) {
            letters.chars().forEach(c -> p.send(new ProducerRecord<>(name, Character.toString(c))));
        }
    }

    static Producer<String, String> producer(Map<String, Object> settings) {
        return new KafkaProducer<>(with(server, settings), new StringSerializer(), new StringSerializer());
    }

    static ShareConsumer<String, String> consumer(String name, Map<String, Object> settings) {
        var all = with(with(server, Map.of("group.id", name, "share.acknowledgement.mode", "explicit")), settings);
        var c = new KafkaShareConsumer<>(all, new StringDeserializer(), new StringDeserializer());
        c.subscribe(List.of(name));
        return c;
    }

    /** Polls until it has these values, each followed by its delivery count. */
    static List<ConsumerRecord<String, String>> expect(ShareConsumer<String, String> c, String want) {
        var got = new ArrayList<ConsumerRecord<String, String>>();
        for (int i = 0; i < 60 && got.size() < want.split(" ").length; i++) {
            c.poll(Duration.ofSeconds(1)).forEach(got::add);
        }
        same(String.join(" ", got.stream().map(r -> r.value() + r.deliveryCount().orElseThrow()).toList()), want);
        return got;
    }

    static void commit(ShareConsumer<String, String> c) {
        same(c.commitSync().values(), "[Optional.empty]");
    }

    static void same(Object got, Object want) {
        if (!got.toString().equals(want.toString())) throw new AssertionError("got " + got + ", want " + want);
    }

    static Map<String, Object> with(Map<String, Object> base, Map<String, Object> more) {
        var all = new HashMap<>(base);
        all.putAll(more);
        return all;
    }
}
