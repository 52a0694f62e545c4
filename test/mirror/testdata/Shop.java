import java.io.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.*;

/**
 * An application that moves from one cluster to another: an idempotent producer, a transactional
 * one, and a consumer group that reads both. It takes one command a line and answers each with a
 * line. Any error of a client ends it.
 */
public class Shop {
    /** Where each acknowledged record of a committed transaction, or of none, was written. */
    static final Map<String, String> written = new ConcurrentHashMap<>();
    static final Map<String, String> read = new ConcurrentHashMap<>();
    static final AtomicLong repeated = new AtomicLong(), longestPause = new AtomicLong(), ids = new AtomicLong();
    static final Map<String, Long> lastAck = new ConcurrentHashMap<>();
    static final Map<String, Worker> workers = new HashMap<>();

    interface Work { void run(AtomicBoolean stop) throws Exception; }

    record Worker(Thread thread, AtomicBoolean stop) {}

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, e) -> fail(e));
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = in.readLine()) != null; ) {
            String[] words = line.split(" ");
            switch (words[0]) {
                case "prepare" -> prepare(words[1]);
                case "consume" -> start("consumer", stop -> consume(words[1], words[2], stop));
                case "produce" -> {
                    start("orders", stop -> order(words[1], stop));
                    start("payments", stop -> pay(words[1], stop));
                }
                case "stop" -> stop(Arrays.copyOfRange(words, 1, words.length));
                default -> {}
            }
            long missing = written.entrySet().stream().filter(e -> !e.getValue().equals(read.get(e.getKey()))).count();
            System.out.printf("{\"written\":%d,\"read\":%d,\"missing\":%d,\"repeated\":%d,\"pauseMs\":%d}%n",
                written.size(), read.size(), missing, repeated.get(), longestPause.get());
        }
        System.exit(0);
    }

    static void fail(Throwable e) {
        e.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    static void start(String name, Work work) {
        AtomicBoolean stop = new AtomicBoolean();
        Thread thread = new Thread(() -> {
            try {
                work.run(stop);
            } catch (Exception e) {
                fail(e);
            }
        });
        workers.put(name, new Worker(thread, stop));
        thread.start();
    }

    static void stop(String[] names) throws InterruptedException {
        for (String name : names) workers.get(name).stop().set(true);
        for (String name : names) workers.remove(name).thread().join();
    }

    /** Creates the topics, and gives the mirror's user the ACLs that the guide lists. */
    static void prepare(String servers) throws Exception {
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", servers))) {
            admin.createTopics(List.of(
                new NewTopic("orders", 6, (short) 1), new NewTopic("payments", 3, (short) 1), new NewTopic("trimmed", 1, (short) 1),
                new NewTopic("compacted", 1, (short) 1).configs(Map.of("cleanup.policy", "compact", "segment.ms", "100", "min.cleanable.dirty.ratio", "0.01")))).all().get();
            admin.createAcls(List.of(
                allow(ResourceType.TOPIC, "*", AclOperation.READ), allow(ResourceType.TOPIC, "*", AclOperation.DESCRIBE_CONFIGS),
                allow(ResourceType.GROUP, "*", AclOperation.DESCRIBE), allow(ResourceType.CLUSTER, "kafka-cluster", AclOperation.DESCRIBE))).all().get();
        }
    }

    static AclBinding allow(ResourceType type, String name, AclOperation operation) {
        return new AclBinding(new ResourcePattern(type, name, PatternType.LITERAL), new AccessControlEntry("User:copier", "*", operation, AclPermissionType.ALLOW));
    }

    static KafkaProducer<String, String> producer(String servers, String setting, String value) {
        return new KafkaProducer<>(Map.of("bootstrap.servers", servers, setting, value), new StringSerializer(), new StringSerializer());
    }

    static Future<RecordMetadata> send(KafkaProducer<String, String> producer, String topic, String id, Callback done) {
        return producer.send(new ProducerRecord<>(topic, id, id.repeat(20)), done);
    }

    static void acknowledged(String id, RecordMetadata at) {
        written.put(id, at.topic() + at.partition() + "@" + at.offset());
        long now = System.nanoTime() / 1_000_000;
        Long before = lastAck.put(at.topic(), now);
        if (before != null) longestPause.accumulateAndGet(now - before, Math::max);
    }

    static void order(String servers, AtomicBoolean stop) throws Exception {
        try (var producer = producer(servers, "compression.type", "lz4")) {
            for (; !stop.get(); Thread.sleep(20)) {
                for (int i = 0; i < 40; i++) {
                    String id = "order-" + ids.incrementAndGet();
                    send(producer, "orders", id, (at, e) -> {
                        if (e != null) fail(e);
                        acknowledged(id, at);
                    });
                }
            }
        }
    }

    /** Aborts every fourth transaction. */
    static void pay(String servers, AtomicBoolean stop) throws Exception {
        try (var producer = producer(servers, "transactional.id", "payments")) {
            producer.initTransactions();
            for (int round = 1; !stop.get(); round++, Thread.sleep(100)) {
                producer.beginTransaction();
                Map<String, Future<RecordMetadata>> sent = new HashMap<>();
                for (int i = 0; i < 10; i++) {
                    String id = "payment-" + ids.incrementAndGet();
                    sent.put(id, send(producer, "payments", id, null));
                }
                producer.flush();
                if (round % 4 == 0) {
                    producer.abortTransaction();
                    continue;
                }
                producer.commitTransaction();
                for (var e : sent.entrySet()) acknowledged(e.getKey(), e.getValue().get());
            }
        }
    }

    static void consume(String servers, String reset, AtomicBoolean stop) {
        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "group.id", "billing", "isolation.level", "read_committed", "auto.offset.reset", reset);
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("orders", "payments"));
            while (!stop.get()) {
                for (var r : consumer.poll(Duration.ofMillis(100))) {
                    if (read.put(r.key(), r.topic() + r.partition() + "@" + r.offset()) != null) repeated.incrementAndGet();
                }
            }
            consumer.commitSync();
        }
    }
}
