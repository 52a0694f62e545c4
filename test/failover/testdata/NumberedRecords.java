import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Sends each line of its input and prints it once it is acknowledged, or prints the records that it consumes in a group.
 * Arguments: produce or consume, seed, topic, and optionally request.timeout.ms.
 */
public class NumberedRecords {
  public static void main(String[] args) throws IOException {
    Properties settings = new Properties();
    settings.put("bootstrap.servers", args[1]);
    if (args.length > 3) {
      settings.put("request.timeout.ms", args[3]);
    }
    if (args[0].equals("produce")) {
      produce(settings, args[2]);
    } else {
      consume(settings, args[2]);
    }
  }

  static void produce(Properties settings, String topic) throws IOException {
    var input = new BufferedReader(new InputStreamReader(System.in));
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      input.lines().forEach(line -> producer.send(new ProducerRecord<>(topic, line), (stored, error) -> {
        if (error == null) {
          System.out.println(line);
        } else {
          System.err.println(error);
        }
      }));
    }
  }

  static void consume(Properties settings, String topic) {
    settings.put("group.id", topic);
    settings.put("auto.offset.reset", "earliest");
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of(topic));
      while (!System.out.checkError()) {
        consumer.poll(Duration.ofSeconds(1)).forEach(record -> System.out.println(record.value()));
      }
    }
  }
}
