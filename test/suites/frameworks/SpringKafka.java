import java.io.FileReader;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.KafkaMessageListenerContainer;
import org.springframework.kafka.listener.MessageListener;
import org.springframework.kafka.transaction.KafkaTransactionManager;

/** Turns two orders into invoices, each in a transaction. Arguments: address, properties file. */
public class SpringKafka {
    public static void main(String[] args) throws Exception {
        Properties login = new Properties();
        login.load(new FileReader(args[1]));
        Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", args[0], "auto.offset.reset", "earliest"));
        login.forEach((key, value) -> config.put((String) key, value));

        var producers = new DefaultKafkaProducerFactory<>(config, new StringSerializer(), new StringSerializer());
        producers.setTransactionIdPrefix("billing-");
        var template = new KafkaTemplate<>(producers);

        var orders = new CountDownLatch(2);
        var listening = new ContainerProperties("orders");
        listening.setGroupId("billing");
        listening.setKafkaAwareTransactionManager(new KafkaTransactionManager<>(producers));
        listening.setMessageListener((MessageListener<String, String>) order -> {
            template.send("invoices", "invoice for " + order.value());
            orders.countDown();
        });
        var consumers = new DefaultKafkaConsumerFactory<>(config, new StringDeserializer(), new StringDeserializer());
        var container = new KafkaMessageListenerContainer<>(consumers, listening);
        container.start();
        orders.await();
        container.stop();
        producers.destroy();
    }
}
