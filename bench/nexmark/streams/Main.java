import java.util.Map;
import java.util.Properties;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;

/** Main runs one Kafka Streams application at a time. Its first argument is a free port. */
public final class Main {
  private static KafkaStreams streams;
  private static volatile Throwable failure;

  public static void main(String[] args) throws Exception {
    Control.serve(Integer.parseInt(args[0]), Map.of("start", Main::start, "check", unused -> requireRunning(), "stop", unused -> stop()));
  }

  /** Starts an application, given as "BROKER JOB QUERY", and returns when it runs. */
  private static void start(String argument) throws Exception {
    String[] words = argument.split(" ");
    Properties settings = new Properties();
    settings.put("bootstrap.servers", words[0]);
    settings.put("application.id", words[1]);
    settings.put("processing.guarantee", "exactly_once_v2");
    settings.put("num.stream.threads", Math.min(4, Runtime.getRuntime().availableProcessors()));
    settings.put("state.dir", "state");
    settings.put("statestore.cache.max.bytes", 64 << 20);
    settings.put("topology.optimization", "all");
    settings.put("producer.batch.size", 256 << 10);
    settings.put("producer.transaction.timeout.ms", 60_000);
    failure = null;
    streams = new KafkaStreams(new Queries(words[1]).build(words[2], settings), settings);
    streams.setUncaughtExceptionHandler(thrown -> {
      failure = thrown;
      return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
    });
    streams.start();
    while (streams.state() != KafkaStreams.State.RUNNING) {
      requireRunning();
      Thread.sleep(20);
    }
  }

  private static void requireRunning() {
    if (failure != null || !streams.state().isRunningOrRebalancing()) {
      throw new IllegalStateException("the application has stopped", failure);
    }
  }

  private static void stop() {
    if (streams != null) {
      streams.close();
      streams.cleanUp();
    }
    streams = null;
  }
}
