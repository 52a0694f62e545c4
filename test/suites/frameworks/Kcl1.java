import com.amazonaws.auth.*;
import com.amazonaws.client.builder.AwsClientBuilder;
import com.amazonaws.services.cloudwatch.AmazonCloudWatchClientBuilder;
import com.amazonaws.services.dynamodbv2.AmazonDynamoDBClientBuilder;
import com.amazonaws.services.kinesis.*;
import com.amazonaws.services.kinesis.clientlibrary.interfaces.IRecordProcessorCheckpointer;
import com.amazonaws.services.kinesis.clientlibrary.interfaces.v2.IRecordProcessor;
import com.amazonaws.services.kinesis.clientlibrary.lib.worker.*;
import com.amazonaws.services.kinesis.clientlibrary.types.*;
import com.amazonaws.services.kinesis.metrics.impl.NullMetricsFactory;
import java.math.BigInteger;
import java.nio.charset.StandardCharsets;
import java.util.*;
import java.util.concurrent.*;

/**
 * An application of version 1 of the Kinesis Client Library, whose stream and leases are both
 * in Polylog. Each test runs a new worker, which must read exactly the records that are new.
 */
public class Kcl1 {
    static final String STREAM = "orders";
    static final AWSCredentialsProvider CREDENTIALS = new AWSStaticCredentialsProvider(new BasicAWSCredentials("any", "any"));
    static String endpoint;
    static AmazonKinesis kinesis;

    public static void main(String[] args) {
        endpoint = args[0];
        kinesis = local(AmazonKinesisClientBuilder.standard());
        kinesis.createStream(STREAM, 1);
        for (String name : List.of("checkpoint", "resume", "split")) {
            try {
                if (name.equals("split")) kinesis.splitShard(STREAM, "shardId-000000000000", BigInteger.TWO.pow(127).toString());
                putAndRead(name);
                System.out.println("ok " + name);
            } catch (Exception e) {
                System.out.println("FAIL " + name + " " + e);
            }
        }
        System.exit(0);
    }

    /** A client with its endpoint, region and credentials given, so that it looks nowhere for them. */
    static <B extends AwsClientBuilder<B, C>, C> C local(AwsClientBuilder<B, C> builder) {
        return builder.withEndpointConfiguration(new AwsClientBuilder.EndpointConfiguration(endpoint, "us-east-1"))
                .withCredentials(CREDENTIALS).build();
    }

    static void putAndRead(String name) throws Exception {
        var unread = new HashSet<String>();
        for (int i = 0; i < 10; i++) {
            unread.add(name + i);
            kinesis.putRecord(STREAM, StandardCharsets.UTF_8.encode(name + i), "key" + i);
        }
        var events = new LinkedBlockingQueue<String>();
        var config = new KinesisClientLibConfiguration("billing", STREAM, CREDENTIALS, name)
                .withKinesisEndpoint(endpoint).withDynamoDBEndpoint(endpoint)
                .withInitialPositionInStream(InitialPositionInStream.TRIM_HORIZON)
                .withFailoverTimeMillis(3_000).withParentShardPollIntervalMillis(1_000);
        var worker = new Worker.Builder().config(config).recordProcessorFactory(() -> new Processor(events))
                .kinesisClient(kinesis).dynamoDBClient(local(AmazonDynamoDBClientBuilder.standard()))
                .cloudWatchClient(local(AmazonCloudWatchClientBuilder.standard())).metricsFactory(new NullMetricsFactory()).build();
        var thread = new Thread(worker);
        thread.start();
        try {
            while (!unread.isEmpty()) {
                String event = events.poll(180, TimeUnit.SECONDS);
                if (!unread.remove(event)) throw new IllegalStateException("got " + event + ", want one of " + unread);
            }
        } finally {
            worker.shutdown();
            thread.join();
        }
    }

    /** Reports each record once it is checkpointed, and each checkpoint that fails. */
    record Processor(Queue<String> events) implements IRecordProcessor {
        public void initialize(InitializationInput in) {}

        public void processRecords(ProcessRecordsInput in) {
            checkpoint(in.getCheckpointer());
            in.getRecords().forEach(r -> events.add(StandardCharsets.UTF_8.decode(r.getData()).toString()));
        }

        public void shutdown(ShutdownInput in) {
            if (in.getShutdownReason() == ShutdownReason.TERMINATE) checkpoint(in.getCheckpointer());
        }

        void checkpoint(IRecordProcessorCheckpointer checkpointer) {
            try {
                checkpointer.checkpoint();
            } catch (Exception e) {
                events.add("no checkpoint: " + e);
            }
        }
    }
}
