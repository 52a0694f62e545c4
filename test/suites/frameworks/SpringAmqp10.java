import com.rabbitmq.client.amqp.Consumer;
import com.rabbitmq.client.amqp.impl.AmqpEnvironmentBuilder;
import java.util.Objects;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.springframework.amqp.AmqpRejectAndDontRequeueException;
import org.springframework.amqp.core.BindingBuilder;
import org.springframework.amqp.core.Declarables;
import org.springframework.amqp.core.Queue;
import org.springframework.amqp.core.QueueBuilder;
import org.springframework.amqp.core.TopicExchange;
import org.springframework.amqp.rabbit.annotation.EnableRabbit;
import org.springframework.amqp.rabbit.annotation.RabbitListener;
import org.springframework.amqp.rabbitmq.client.AmqpConnectionFactory;
import org.springframework.amqp.rabbitmq.client.RabbitAmqpAdmin;
import org.springframework.amqp.rabbitmq.client.RabbitAmqpTemplate;
import org.springframework.amqp.rabbitmq.client.SingleAmqpConnectionFactory;
import org.springframework.amqp.rabbitmq.client.config.RabbitAmqpListenerContainerFactory;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;

/**
 * A Spring application over AMQP 1.0: listeners and their callers in one process. Prints "ok NAME" or "FAIL NAME why".
 * After "kill", the server is killed and restarted, and a line arrives on the standard input.
 */
@EnableRabbit
@Configuration(proxyBeanMethods = false)
public class SpringAmqp10 {
    static final int LIMIT_SECONDS = 60;
    static final BlockingQueue<String> seen = new LinkedBlockingQueue<>();
    static String address;

    @Bean AmqpConnectionFactory connections() {
        return new SingleAmqpConnectionFactory(new AmqpEnvironmentBuilder().build()).setUri("amqp://guest:guest@" + address + "/%2f");
    }
    @Bean RabbitAmqpAdmin admin(AmqpConnectionFactory f) { return new RabbitAmqpAdmin(f); }
    @Bean RabbitAmqpTemplate template(AmqpConnectionFactory f) { return new RabbitAmqpTemplate(f); }
    @Bean RabbitAmqpListenerContainerFactory rabbitListenerContainerFactory(AmqpConnectionFactory f) {
        return new RabbitAmqpListenerContainerFactory(f);
    }
    @Bean Declarables topology() {
        Queue events = QueueBuilder.durable("sp-events").quorum().build();
        TopicExchange orders = new TopicExchange("sp-orders");
        return new Declarables(events, orders, BindingBuilder.bind(events).to(orders).with("order.*"),
            new Queue("sp-rpc"), new Queue("sp-polled"), new Queue("sp-manual"), new Queue("sp-kept"),
            QueueBuilder.durable("sp-work").deadLetterExchange("sp-orders").deadLetterRoutingKey("order.failed").build());
    }

    @RabbitListener(queues = "sp-events")
    void event(String s) { seen.add(s); }

    @RabbitListener(queues = "sp-rpc")
    String upper(String s) { return s.toUpperCase(); }

    @RabbitListener(queues = "sp-work")
    void work(String s) { throw new AmqpRejectAndDontRequeueException("cannot do " + s); }

    @RabbitListener(queues = "sp-manual", ackMode = "MANUAL")
    void manual(com.rabbitmq.client.amqp.Message m, Consumer.Context delivery) {
        seen.add(m.firstAcquirer() ? "first" : "again");
        if (m.firstAcquirer()) delivery.requeue(); else delivery.accept();
    }

    interface Test { void run() throws Exception; }

    static Object await(Future<?> result) throws Exception { return result.get(LIMIT_SECONDS, TimeUnit.SECONDS); }

    static String next() throws Exception { return seen.poll(LIMIT_SECONDS, TimeUnit.SECONDS); }

    static void expect(Object got, Object want) {
        if (!Objects.equals(got, want)) throw new AssertionError("got " + got + ", want " + want);
    }

    /** Repeats an action until the connection has recovered. */
    static void retry(Test action) throws Exception {
        for (long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(LIMIT_SECONDS); ; Thread.sleep(100)) {
            try {
                action.run();
                return;
            } catch (Exception e) {
                if (System.nanoTime() > end) throw e;
            }
        }
    }

    static void run(String name, Test test) {
        seen.clear();
        try {
            test.run();
            System.out.println("ok " + name);
        } catch (Exception | AssertionError e) {
            System.out.println("FAIL " + name + " " + e);
        }
    }

    static void tests(RabbitAmqpTemplate template, RabbitAmqpAdmin admin) {
        run("eventsInOrder", () -> {
            for (int i = 0; i < 300; i++) await(template.convertAndSend("sp-orders", "order.paid", "e" + i));
            for (int i = 0; i < 300; i++) expect(next(), "e" + i);
        });
        run("call", () -> expect(await(template.convertSendAndReceive("sp-rpc", "ping")), "PING"));
        run("deadLetter", () -> {
            await(template.convertAndSend("sp-work", "job"));
            expect(next(), "job");
        });
        run("requeue", () -> {
            await(template.convertAndSend("sp-manual", "job"));
            expect(next() + " " + next(), "first again");
        });
        run("receive", () -> {
            await(template.convertAndSend("sp-polled", "x"));
            expect(await(template.receiveAndConvert("sp-polled")), "x");
        });
        run("admin", () -> {
            String queue = admin.declareQueue().getName();
            await(template.convertAndSend(queue, "x"));
            expect((long) admin.getQueueInfo(queue).getMessageCount(), 1L);
            expect(admin.purgeQueue(queue), 1);
            expect(admin.deleteQueue(queue), true);
        });
        run("killedServer", () -> {
            await(template.convertAndSend("sp-kept", "before"));
            System.out.println("kill");
            System.in.read();
            retry(() -> expect(await(template.convertSendAndReceive("sp-rpc", "after")), "AFTER"));
            expect(await(template.receiveAndConvert("sp-kept")), "before");
        });
    }

    public static void main(String[] args) {
        address = args[0];
        run("startAndStop", () -> {
            try (var context = new AnnotationConfigApplicationContext(SpringAmqp10.class)) {
                tests(context.getBean(RabbitAmqpTemplate.class), context.getBean(RabbitAmqpAdmin.class));
            }
        });
        System.exit(0);
    }
}
