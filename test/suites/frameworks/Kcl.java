import java.net.URI;
import java.time.Duration;
import java.time.Instant;
import java.util.*;
import java.util.concurrent.*;
import java.util.function.BooleanSupplier;
import software.amazon.awssdk.auth.credentials.*;
import software.amazon.awssdk.awscore.client.builder.AwsClientBuilder;
import software.amazon.awssdk.core.SdkBytes;
import software.amazon.awssdk.regions.Region;
import software.amazon.awssdk.services.cloudwatch.CloudWatchAsyncClient;
import software.amazon.awssdk.services.dynamodb.DynamoDbAsyncClient;
import software.amazon.awssdk.services.kinesis.KinesisAsyncClient;
import software.amazon.awssdk.services.kinesis.model.PutRecordsRequestEntry;
import software.amazon.awssdk.services.kinesis.model.ResourceInUseException;
import software.amazon.kinesis.common.*;
import software.amazon.kinesis.coordinator.Scheduler;
import software.amazon.kinesis.exceptions.*;
import software.amazon.kinesis.lifecycle.events.*;
import software.amazon.kinesis.metrics.NullMetricsFactory;
import software.amazon.kinesis.processor.*;
import software.amazon.kinesis.retrieval.polling.PollingConfig;

/**
 * An application of the Kinesis Client Library whose streams and leases are both in Polylog.
 * With an endpoint alone it runs the tests; with a stream and a name too it is a worker.
 */
public class Kcl {
    static final String FIRST_SHARD = "shardId-000000000000";
    static final int KEYS = 40;
    static URI endpoint;
    static KinesisAsyncClient kinesis;

    public static void main(String[] args) {
        endpoint = URI.create(args[0]);
        kinesis = KinesisClientUtil.createKinesisAsyncClient(local(KinesisAsyncClient.builder()));
        if (args.length > 1) {
            work(args[1], args[2]);
            return;
        }
        for (String name : List.of("sdk", "fanout", "polling")) {
            try {
                if (name.equals("sdk")) roundTrip(name);
                else new Failover(name).run();
                System.out.println("ok " + name);
            } catch (Exception e) {
                System.out.println("FAIL " + name + " " + e);
            } finally {
                ProcessHandle.current().children().forEach(ProcessHandle::destroyForcibly);
            }
        }
        System.exit(0);
    }

    static <B extends AwsClientBuilder<B, ?>> B local(B builder) {
        return builder.endpointOverride(endpoint).region(Region.US_EAST_1)
                .credentialsProvider(StaticCredentialsProvider.create(AwsBasicCredentials.create("any", "any")));
    }

    static void check(boolean holds, String otherwise) {
        if (!holds) throw new IllegalStateException(otherwise);
    }

    /** Bytes, times and errors in CBOR. */
    static void roundTrip(String stream) {
        kinesis.createStream(r -> r.streamName(stream).shardCount(1)).join();
        var again = kinesis.createStream(r -> r.streamName(stream)).handle((r, e) -> e).join();
        check(again != null && again.getCause() instanceof ResourceInUseException, "created twice: " + again);
        var data = SdkBytes.fromByteArray(new byte[70_000]);
        kinesis.putRecord(r -> r.streamName(stream).partitionKey("\u00fc").data(data)).join();
        var hourAgo = Instant.now().minusSeconds(3600);
        var iterator = kinesis.getShardIterator(r -> r.streamName(stream).shardId(FIRST_SHARD)
                .shardIteratorType("AT_TIMESTAMP").timestamp(hourAgo)).join().shardIterator();
        var got = kinesis.getRecords(r -> r.shardIterator(iterator)).join().records().get(0);
        check(got.data().equals(data) && got.partitionKey().equals("\u00fc"), "another record");
        check(Duration.between(got.approximateArrivalTimestamp(), Instant.now()).toHours() == 0, "another time");
    }

    /** A worker. Beside the endpoints, only metrics and waiting times differ from the defaults. */
    static void work(String stream, String name) {
        var start = InitialPositionInStreamExtended.newInitialPosition(InitialPositionInStream.TRIM_HORIZON);
        var configs = new ConfigsBuilder(new SingleStreamTracker(stream, start), stream + "-app", kinesis,
                local(DynamoDbAsyncClient.builder()).build(), local(CloudWatchAsyncClient.builder()).build(), name, Printer::new);
        var leases = configs.leaseManagementConfig().failoverTimeMillis(5_000).leaseAssignmentIntervalMillis(3_000L)
                .dynamoDbLockBasedLeaderLeaseDurationInMillis(15_000).dynamoDbLockBasedLeaderHeartbeatPeriodInMillis(3_000);
        // Worker metrics would ask EC2's metadata service what machine this is.
        leases.workerUtilizationAwareAssignmentConfig().disableWorkerMetrics(true).workerMetricsReporterFreqInMillis(4_000);
        var retrieval = configs.retrievalConfig();
        if (stream.equals("polling")) retrieval.retrievalSpecificConfig(new PollingConfig(stream, kinesis));
        new Scheduler(configs.checkpointConfig(), configs.coordinatorConfig().parentShardPollIntervalMillis(1_000), leases,
                configs.lifecycleConfig(), configs.metricsConfig().metricsFactory(new NullMetricsFactory()),
                configs.processorConfig(), retrieval).run();
    }

    /** Prints the shard, key and data of each record, and then checkpoints. */
    static class Printer implements ShardRecordProcessor {
        String shard;

        public void initialize(InitializationInput in) { shard = in.shardId(); }
        public void leaseLost(LeaseLostInput in) {}
        public void shardEnded(ShardEndedInput in) { checkpoint(in.checkpointer()); }
        public void shutdownRequested(ShutdownRequestedInput in) { checkpoint(in.checkpointer()); }

        public void processRecords(ProcessRecordsInput in) {
            for (var r : in.records()) {
                System.out.println(shard + " " + r.partitionKey() + " " + SdkBytes.fromByteBuffer(r.data()).asUtf8String());
            }
            checkpoint(in.checkpointer());
        }

        void checkpoint(RecordProcessorCheckpointer checkpointer) {
            try {
                checkpointer.checkpoint();
            } catch (ShutdownException | InvalidStateException e) {
                System.err.println("no checkpoint of " + shard + ": " + e);
            }
        }
    }

    /** Under load: a second worker joins, a shard is split, and the first worker, which leads, is killed. */
    static class Failover {
        final String stream;
        /** The workers and shards that records have come from. */
        final Set<String> seen = ConcurrentHashMap.newKeySet();
        /** The next number of each key. It stops at a record that is lost or out of order. */
        final Map<String, Integer> next = new ConcurrentHashMap<>();
        int rounds;

        Failover(String stream) { this.stream = stream; }

        void run() throws Exception {
            kinesis.createStream(r -> r.streamName(stream).shardCount(4)).join();
            var first = start("first");
            await("the first worker reads", true, () -> seen.contains("first"));
            start("second");
            await("the second worker is given a shard", true, () -> seen.contains("second"));
            var middle = java.math.BigInteger.TWO.pow(125).toString();
            kinesis.splitShard(r -> r.streamName(stream).shardToSplit(FIRST_SHARD).newStartingHashKey(middle)).join();
            await("both children are read", true, () -> seen.containsAll(List.of("shardId-000000000004", "shardId-000000000005")));
            first.toHandle().destroyForcibly();
            first.waitFor();
            int killedAt = rounds;
            await("the second worker takes over", true, () -> allReach(killedAt + 1));
            await("all " + rounds * KEYS + " records are read", false, () -> allReach(rounds));
        }

        boolean allReach(int round) {
            return next.size() == KEYS && next.values().stream().allMatch(n -> n >= round);
        }

        Process start(String name) throws Exception {
            var worker = new ProcessBuilder("java", "-cp", System.getProperty("java.class.path"), "Kcl", endpoint.toString(), stream, name)
                    .redirectError(ProcessBuilder.Redirect.INHERIT).start();
            new Thread(() -> worker.inputReader().lines().map(line -> line.split(" ")).forEach(words -> {
                seen.addAll(List.of(name, words[0]));
                int number = Integer.parseInt(words[2]);
                next.putIfAbsent(words[1], 0);
                next.replace(words[1], number, number + 1);
            })).start();
            return worker;
        }

        void await(String what, boolean underLoad, BooleanSupplier done) throws Exception {
            for (var end = Instant.now().plusSeconds(300); !done.getAsBoolean(); Thread.sleep(250)) {
                check(Instant.now().isBefore(end), "waited in vain until " + what + ": " + next);
                if (underLoad) putRound();
            }
            System.out.println("# " + stream + ": " + what);
        }

        void putRound() {
            var records = new ArrayList<PutRecordsRequestEntry>();
            for (int key = 0; key < KEYS; key++) {
                records.add(PutRecordsRequestEntry.builder().partitionKey("k" + key).data(SdkBytes.fromUtf8String("" + rounds)).build());
            }
            check(kinesis.putRecords(r -> r.streamName(stream).records(records)).join().failedRecordCount() == 0, "a put failed");
            rounds++;
        }
    }
}
