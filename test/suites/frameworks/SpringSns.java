import io.awspring.cloud.sns.core.SnsNotification;
import io.awspring.cloud.sns.core.SnsTemplate;
import io.awspring.cloud.sns.core.TopicsListingTopicArnResolver;
import io.awspring.cloud.sqs.annotation.SnsNotificationMessage;
import io.awspring.cloud.sqs.annotation.SnsNotificationSubject;
import io.awspring.cloud.sqs.annotation.SqsListener;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.IntStream;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Configuration;
import org.springframework.messaging.handler.annotation.Header;
import software.amazon.awssdk.services.sns.SnsClient;
import software.amazon.awssdk.services.sns.model.PublishBatchRequestEntry;
import software.amazon.awssdk.services.sqs.SqsAsyncClient;
import software.amazon.awssdk.services.sqs.model.QueueAttributeName;

/** A Spring Cloud AWS application that publishes to SNS and listens on SQS. Prints "ok NAME" or "FAIL NAME why". */
@EnableAutoConfiguration
@Configuration(proxyBeanMethods = false)
public class SpringSns {
    public record Order(String item, int count) {}

    static final List<String> seen = new CopyOnWriteArrayList<>();
    static SnsClient sns;
    static SqsAsyncClient sqs;

    @SqsListener("wrapped")
    void wrapped(@SnsNotificationMessage Order order, @SnsNotificationSubject String subject) { seen.add("wrapped " + subject + " " + order); }

    @SqsListener("raw")
    void raw(String body, @Header("region") String region) { seen.add("raw " + region + " " + body); }

    @SqsListener("large")
    void large(String body) { seen.add("large " + body); }

    @SqsListener("batches")
    void batches(@SnsNotificationMessage List<Order> orders) { orders.forEach(o -> seen.add("batch " + o.count())); }

    @SqsListener("steps.fifo")
    void steps(String body) { seen.add("step " + body); }

    /** Subscribes a queue, which its listener has created, to a new topic. */
    static String subscribe(String topic, String queue, Map<String, String> attributes) {
        String url = sqs.getQueueUrl(r -> r.queueName(queue)).join().queueUrl();
        String arn = sqs.getQueueAttributes(r -> r.queueUrl(url).attributeNames(QueueAttributeName.QUEUE_ARN)).join()
            .attributes().get(QueueAttributeName.QUEUE_ARN);
        String topicArn = sns.createTopic(r -> r.name(topic).attributes(topic.endsWith(".fifo") ? Map.of("FifoTopic", "true") : Map.of())).topicArn();
        sns.subscribe(r -> r.topicArn(topicArn).protocol("sqs").endpoint(arn).attributes(attributes));
        return topicArn;
    }

    /** Waits for the given number of messages that start with a word, and returns them. */
    static List<String> await(String word, int count) throws Exception {
        for (long end = System.nanoTime() + 60_000_000_000L; System.nanoTime() < end; Thread.sleep(10)) {
            List<String> found = seen.stream().filter(s -> s.startsWith(word)).toList();
            if (found.size() >= count) return found;
        }
        throw new AssertionError(count + " of " + word + " do not come: " + seen);
    }

    static void same(Object got, Object want) {
        if (!got.equals(want)) throw new AssertionError("got " + got + ", want " + want);
    }

    interface Test { void run() throws Exception; }

    static void test(String name, Test test) {
        try {
            test.run();
            System.out.println("ok " + name);
        } catch (Exception | AssertionError e) {
            System.out.println("FAIL " + name + " " + e);
        }
    }

    public static void main(String[] args) {
        SpringApplication app = new SpringApplication(SpringSns.class);
        app.setWebApplicationType(WebApplicationType.NONE);
        app.setDefaultProperties(Map.of(
            "spring.cloud.aws.endpoint", "http://" + args[0], "spring.cloud.aws.region.static", "us-east-1",
            "spring.cloud.aws.credentials.access-key", "test", "spring.cloud.aws.credentials.secret-key", "test",
            "spring.cloud.aws.sqs.listener.poll-timeout", "1s"));
        var context = app.run();
        sns = context.getBean(SnsClient.class);
        sqs = context.getBean(SqsAsyncClient.class);
        run(context.getBean(SnsTemplate.class));
        System.exit(SpringApplication.exit(context));
    }

    static void run(SnsTemplate template) {
        test("wrapped", () -> {
            subscribe("orders", "wrapped", Map.of());
            template.sendNotification("orders", new Order("tea \"\u00fc\"", 2), "new");
            same(await("wrapped", 1), List.of("wrapped new " + new Order("tea \"\u00fc\"", 2)));
        });
        test("raw", () -> {
            subscribe("notes", "raw", Map.of("RawMessageDelivery", "true"));
            template.convertAndSend("notes", "hello", Map.of("region", "eu"));
            same(await("raw", 1), List.of("raw eu hello"));
        });
        test("filter", () -> {
            subscribe("sums", "large", Map.of("RawMessageDelivery", "true", "FilterPolicy", "{\"sum\":[{\"numeric\":[\">\",99]}],\"tags\":[\"b\"]}"));
            template.convertAndSend("sums", "small", Map.of("sum", 99, "tags", List.of("a", "b")));
            template.convertAndSend("sums", "untagged", Map.of("sum", 100, "tags", List.of("a")));
            template.convertAndSend("sums", "wanted", Map.of("sum", 100, "tags", List.of("a", "b")));
            same(await("large", 1), List.of("large wanted"));
        });
        test("batch", () -> {
            String topic = subscribe("bulk", "batches", Map.of());
            var entries = IntStream.range(0, 10)
                .mapToObj(n -> PublishBatchRequestEntry.builder().id("e" + n).message("{\"item\":\"x\",\"count\":" + n + "}").build()).toList();
            same(sns.publishBatch(r -> r.topicArn(topic).publishBatchRequestEntries(entries)).successful().size(), 10);
            same(await("batch", 10).stream().sorted().toList(), IntStream.range(0, 10).mapToObj(n -> "batch " + n).toList());
        });
        test("fifo", () -> {
            subscribe("steps.fifo", "steps.fifo", Map.of("RawMessageDelivery", "true"));
            for (String step : List.of("a", "b", "a", "c")) {
                template.sendNotification("steps.fifo", SnsNotification.builder(step).groupId("g").deduplicationId(step).build());
            }
            same(await("step", 3), List.of("step a", "step b", "step c"));
        });
        test("lookup", () -> {
            String arn = new TopicsListingTopicArnResolver(sns).resolveTopicArn("orders").toString();
            same(template.topicExists(arn), true);
            same(template.topicExists(arn + "-missing"), false);
        });
    }
}
