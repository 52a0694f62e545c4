import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Prints each committed record's partition and key. Arguments: servers, rack, topic, partitions, group protocol. */
public class RackConsumer {
    public static void main(String[] args) {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", args[0], "client.rack", args[1], "group.protocol", args[4],
            "isolation.level", "read_committed", "auto.offset.reset", "none", "request.timeout.ms", 3000);
        List<TopicPartition> partitions =
            IntStream.range(0, Integer.parseInt(args[3])).mapToObj(p -> new TopicPartition(args[2], p)).toList();
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(partitions);
            partitions.forEach(p -> consumer.seek(p, 0));
            while (true) {
                consumer.poll(Duration.ofSeconds(1)).forEach(r -> System.out.println(r.partition() + " " + r.key()));
            }
        }
    }
}
