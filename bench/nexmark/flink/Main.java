import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import org.apache.flink.api.common.JobID;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.metrics.Counter;
import org.apache.flink.metrics.Metric;
import org.apache.flink.metrics.MetricConfig;
import org.apache.flink.metrics.MetricGroup;
import org.apache.flink.metrics.reporter.MetricReporter;
import org.apache.flink.metrics.reporter.MetricReporterFactory;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.runtime.minicluster.MiniClusterConfiguration;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;
import org.apache.flink.table.functions.FunctionContext;
import org.apache.flink.table.functions.TableFunction;

/** Main is a Flink cluster in one JVM, which runs one SQL job at a time. Its arguments are three free ports. */
public final class Main {
  private static final int PARALLELISM = Math.min(4, Runtime.getRuntime().availableProcessors());
  private static final Configuration SETTINGS = new Configuration();
  private static MiniCluster cluster;
  private static JobID job;

  public static void main(String[] args) throws Exception {
    for (String address : List.of("jobmanager.bind-host", "jobmanager.rpc.address", "taskmanager.bind-host", "taskmanager.host",
        "rest.address", "rest.bind-address")) {
      SETTINGS.setString(address, "127.0.0.1");
    }
    SETTINGS.setString("rest.bind-port", args[1]);
    SETTINGS.setString("blob.server.port", args[2]);
    SETTINGS.setString("metrics.reporter.sources.factory.class", Counters.class.getName());
    SETTINGS.setString("taskmanager.memory.managed.size", "256m");
    SETTINGS.setString("parallelism.default", String.valueOf(PARALLELISM));
    SETTINGS.setString("restart-strategy.type", "none");
    SETTINGS.setString("table.local-time-zone", "UTC");
    SETTINGS.setString("execution.checkpointing.dir", Path.of("checkpoints").toUri().toString());
    SETTINGS.setString("execution.checkpointing.interval", "180s");
    SETTINGS.setString("execution.checkpointing.incremental", "true");
    SETTINGS.setString("pipeline.object-reuse", "true");
    SETTINGS.setString("table.exec.mini-batch.enabled", "true");
    SETTINGS.setString("table.exec.mini-batch.allow-latency", "2s");
    SETTINGS.setString("table.exec.mini-batch.size", "50000");
    SETTINGS.setString("table.optimizer.distinct-agg.split.enabled", "true");
    cluster = new MiniCluster(new MiniClusterConfiguration.Builder()
        .setConfiguration(SETTINGS).setNumTaskManagers(1).setNumSlotsPerTaskManager(PARALLELISM).build());
    cluster.start();
    Control.serve(Integer.parseInt(args[0]), Map.of("start", Main::start, "drain", Main::drain, "stop", unused -> stop()));
  }

  /** Executes a script, whose last statement is an INSERT, and returns when the job runs. */
  private static void start(String script) throws Exception {
    List<String> statements = List.of(script.strip().split(";\\s*"));
    Configuration settings = new Configuration(SETTINGS);
    statements.stream().filter(s -> s.startsWith("SET ")).map(s -> s.split(" ")).forEach(words -> settings.setString(words[1], words[3]));
    var environment = new StreamExecutionEnvironment(settings);
    var tables = StreamTableEnvironment.create(environment);
    tables.createTemporarySystemFunction("side", Side.class);
    statements.stream().filter(s -> s.startsWith("CREATE ")).forEach(tables::executeSql);
    tables.createStatementSet().addInsertSql(statements.get(statements.size() - 1)).attachAsDataStream();
    Counters.SOURCES.clear();
    job = cluster.submitJob(environment.getStreamGraph().getJobGraph()).get().getJobID();
    checkpoint();
  }

  /** Waits until the sources have read the given number of records since the start, and commits the results. */
  private static void drain(String records) throws Exception {
    for (int i = 1; Counters.SOURCES.stream().mapToLong(Counter::getCount).sum() < Long.parseLong(records); i++) {
      Thread.sleep(5);
      if (i % 200 == 0) {
        requireRunning();
      }
    }
    checkpoint();
  }

  private static void checkpoint() throws Exception {
    while (true) {
      try {
        cluster.triggerCheckpoint(job).get();
        return;
      } catch (ExecutionException tasksNotRunningYet) {
        requireRunning();
        Thread.sleep(100);
      }
    }
  }

  private static void requireRunning() throws Exception {
    if (cluster.getJobStatus(job).get().isTerminalState()) {
      cluster.requestJobResult(job).get().toJobExecutionResult(Main.class.getClassLoader());
      throw new IllegalStateException("the job has ended");
    }
  }

  private static void stop() throws Exception {
    if (job != null && !cluster.getJobStatus(job).get().isTerminalState()) {
      cluster.cancelJob(job).get();
      cluster.requestJobResult(job).get();
    }
    job = null;
  }

  /** Side is the side input of q13, as a fully cached lookup. Line n of side.txt has the label of key n. */
  public static final class Side extends TableFunction<String> {
    private transient List<String> labels;

    @Override
    public void open(FunctionContext context) throws IOException {
      labels = Files.readAllLines(Path.of("side.txt"));
    }

    public void eval(Long key) {
      collect(labels.get(key.intValue()));
    }
  }

  /** Counters collects the sources' counters of records. */
  public static final class Counters implements MetricReporter, MetricReporterFactory {
    static final Set<Counter> SOURCES = ConcurrentHashMap.newKeySet();

    @Override
    public void notifyOfAddedMetric(Metric metric, String name, MetricGroup group) {
      if (name.equals("numRecordsIn") && group.getAllVariables().getOrDefault("<operator_name>", "").startsWith("Source:")) {
        SOURCES.add((Counter) metric);
      }
    }

    @Override
    public void notifyOfRemovedMetric(Metric metric, String name, MetricGroup group) {}

    @Override
    public MetricReporter createMetricReporter(Properties properties) {
      return this;
    }

    @Override
    public void open(MetricConfig config) {}

    @Override
    public void close() {}
  }
}
