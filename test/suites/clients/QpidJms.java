import jakarta.jms.*;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * Qpid JMS on queues that the 0-9-1 client declares. Prints "ok NAME" or "FAIL NAME why". After "kill", the server is
 * killed and restarted, and a line arrives on the standard input.
 */
public class QpidJms {
    static final long LIMIT = 30_000;
    static String uri;

    interface Test { void run(JMSContext context, Queue queue) throws Exception; }

    static void expect(Object got, Object want) {
        if (!Objects.deepEquals(got, want)) throw new AssertionError("got " + got + ", want " + want);
    }

    static void order(JMSContext c, Queue q) throws Exception {
        var got = new LinkedBlockingQueue<Message>();
        c.createContext(JMSContext.AUTO_ACKNOWLEDGE).createConsumer(q).setMessageListener(got::add);
        for (int i = 0; i < 300; i++) c.createProducer().send(q, "m" + i);
        for (int i = 0; i < 300; i++) expect(got.poll(LIMIT, TimeUnit.MILLISECONDS).getBody(String.class), "m" + i);
    }

    static void messageTypes(JMSContext c, Queue q) throws Exception {
        StreamMessage stream = c.createStreamMessage();
        stream.writeLong(7);
        c.createProducer().send(q, "text").send(q, new byte[] {0, -1}).send(q, Map.<String, Object>of("a", 1))
            .send(q, Long.valueOf(5)).send(q, stream);
        JMSConsumer consumer = c.createConsumer(q);
        expect(consumer.receiveBody(String.class, LIMIT), "text");
        expect(consumer.receiveBody(byte[].class, LIMIT), new byte[] {0, -1});
        expect(consumer.receiveBody(Map.class, LIMIT), Map.of("a", 1));
        expect(consumer.receiveBody(Long.class, LIMIT), 5L);
        expect(((StreamMessage) consumer.receive(LIMIT)).readLong(), 7L);
    }

    static void noBody(JMSContext c, Queue q) throws Exception {
        c.createProducer().setProperty("n", 1).send(q, c.createMessage());
        expect(c.createConsumer(q).receive(LIMIT).getIntProperty("n"), 1);
    }

    static void headers(JMSContext c, Queue q) throws Exception {
        Message sent = c.createTextMessage("x");
        c.createProducer().setJMSCorrelationID("c").setJMSType("t").setPriority(7).setTimeToLive(600_000)
            .setProperty("n", (short) 3).send(q, sent);
        Message m = c.createConsumer(q).receive(LIMIT);
        expect(List.of(m.getJMSCorrelationID(), m.getJMSType(), m.getJMSPriority(), m.getObjectProperty("n")), List.of("c", "t", 7, (short) 3));
        expect(List.of(m.getJMSMessageID(), m.getJMSExpiration()), List.of(sent.getJMSMessageID(), sent.getJMSExpiration()));
    }

    /** Without prefetch, receiveNoWait grants one credit and drains it. */
    static void polling(JMSContext c, Queue q) {
        JMSConsumer consumer = c.createConsumer(q);
        for (int i = 0; i < 50; i++) {
            expect(consumer.receiveNoWait(), null);
            expect(consumer.receive(1), null);
            c.createProducer().send(q, "m" + i);
            expect(consumer.receiveBodyNoWait(String.class), "m" + i);
        }
    }

    static void redelivery(JMSContext c, Queue q) throws Exception {
        c.createProducer().send(q, "job");
        try (JMSContext manual = c.createContext(JMSContext.CLIENT_ACKNOWLEDGE)) {
            expect(manual.createConsumer(q).receive(LIMIT).getJMSRedelivered(), false);
        }
        expect(c.createConsumer(q).receive(LIMIT).getJMSRedelivered(), true);
    }

    static void temporaryQueue(JMSContext c, Queue q) throws Exception {
        TemporaryQueue replies = c.createTemporaryQueue();
        c.createProducer().setJMSReplyTo(replies).send(q, "ping");
        c.createProducer().send(c.createConsumer(q).receive(LIMIT).getJMSReplyTo(), "pong");
        try (JMSConsumer consumer = c.createConsumer(replies)) {
            expect(consumer.receiveBody(String.class, LIMIT), "pong");
        }
        replies.delete();
    }

    static void plainName(JMSContext c, Queue q) {
        c.createProducer().send(c.createQueue("jms-plainName"), "x");
        expect(c.createConsumer(c.createQueue("jms-plainName")).receiveBody(String.class, LIMIT), "x");
    }

    /** Returns a test that the action is refused with the condition, consumes nothing and leaves the connection usable. */
    static Test refused(String condition, Test action) {
        return (c, q) -> {
            c.createProducer().send(q, "kept");
            try {
                action.run(c, q);
                throw new AssertionError("not refused");
            } catch (JMSException | JMSRuntimeException e) {
                if (!e.getMessage().contains(condition)) throw e;
            }
            expect(c.createConsumer(q).receiveBody(String.class, LIMIT), "kept");
        };
    }

    static void failover(JMSContext c, Queue q) throws Exception {
        c.createProducer().send(q, "before");
        System.out.println("kill");
        System.in.read();
        c.createProducer().send(q, "after");
        JMSConsumer consumer = c.createConsumer(q);
        expect(consumer.receiveBody(String.class, LIMIT), "before");
        expect(consumer.receiveBody(String.class, LIMIT), "after");
    }

    static void declare(String queue) throws Exception {
        var factory = new com.rabbitmq.client.ConnectionFactory();
        factory.setUri(uri);
        try (var connection = factory.newConnection()) {
            connection.createChannel().queueDeclare(queue, true, false, false, Map.of("x-queue-type", "quorum"));
        }
    }

    static void run(String name, String url, Test test) {
        var factory = new JmsConnectionFactory("guest", "guest", url);
        factory.setRequestTimeout(LIMIT);
        factory.setSendTimeout(LIMIT);
        try (JMSContext c = factory.createContext()) {
            declare("jms-" + name);
            test.run(c, c.createQueue("/queues/jms-" + name));
            System.out.println("ok " + name);
        } catch (Exception | AssertionError e) {
            System.out.println("FAIL " + name + " " + e);
        }
    }

    public static void main(String[] args) {
        uri = "amqp://" + args[0];
        run("order", uri, QpidJms::order);
        run("messageTypes", uri, QpidJms::messageTypes);
        run("noBody", uri, QpidJms::noBody);
        run("headers", uri, QpidJms::headers);
        run("polling", uri + "?jms.prefetchPolicy.all=0", QpidJms::polling);
        run("redelivery", uri, QpidJms::redelivery);
        run("temporaryQueue", uri, QpidJms::temporaryQueue);
        run("plainName", uri, QpidJms::plainName);
        run("missingQueue", uri, refused("amqp:not-found", (c, q) -> c.createConsumer(c.createQueue("/queues/none"))));
        run("selector", uri, refused("amqp:not-implemented", (c, q) -> c.createConsumer(q, "n = 1")));
        run("browser", uri, refused("amqp:not-implemented", (c, q) -> c.createBrowser(q).getEnumeration().hasMoreElements()));
        run("topic", uri, refused("amqp:not-implemented", (c, q) -> c.createConsumer(c.createTopic(q.getQueueName()))));
        run("transaction", uri, refused("amqp:not-implemented", (c, q) -> c.createContext(JMSContext.SESSION_TRANSACTED).commit()));
        run("failover", "failover:(" + uri + ")?failover.maxReconnectDelay=500&failover.maxReconnectAttempts=120", QpidJms::failover);
        System.exit(0);
    }
}
