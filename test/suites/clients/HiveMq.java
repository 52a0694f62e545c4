import static com.hivemq.client.mqtt.MqttGlobalPublishFilter.ALL;
import static com.hivemq.client.mqtt.datatypes.MqttQos.AT_LEAST_ONCE;

import com.hivemq.client.mqtt.MqttClient;
import com.hivemq.client.mqtt.MqttClientBuilder;
import com.hivemq.client.mqtt.mqtt5.Mqtt5BlockingClient;
import com.hivemq.client.mqtt.mqtt5.message.publish.Mqtt5Publish;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;

/** Round trips of HiveMQ's client. Prints "ok NAME" or "FAIL NAME why". */
public class HiveMq {
    static String[] address;

    interface Test { void run(String topic) throws Exception; }

    static void expect(Object got, Object want) {
        if (!Objects.equals(got, want)) throw new AssertionError("got " + got + ", want " + want);
    }

    static MqttClientBuilder builder() {
        return MqttClient.builder().serverHost(address[0]).serverPort(Integer.parseInt(address[1]));
    }

    /** The client disconnects if the server exceeds its Receive Maximum. */
    static Mqtt5BlockingClient connect() {
        var c = builder().useMqttVersion5().buildBlocking();
        c.connectWith().restrictions().receiveMaximum(5).topicAliasMaximum(4).applyRestrictions().send();
        return c;
    }

    static void subscribe(Mqtt5BlockingClient c, String filter) {
        c.subscribeWith().topicFilter(filter).qos(AT_LEAST_ONCE).send();
    }

    static Mqtt5Publish message(String topic, Object text) {
        return Mqtt5Publish.builder().topic(topic).qos(AT_LEAST_ONCE).payload(text.toString().getBytes()).build();
    }

    static String text(Mqtt5Publish m) { return new String(m.getPayloadAsBytes()); }

    static void version3(String t) throws Exception {
        var c = builder().useMqttVersion3().buildBlocking();
        var received = c.publishes(ALL);
        c.connect();
        c.subscribeWith().topicFilter(t).send();
        c.publishWith().topic(t).qos(AT_LEAST_ONCE).payload("x".getBytes()).send();
        expect(new String(received.receive().getPayloadAsBytes()), "x");
    }

    /** The client assigns topic aliases by itself, and reuses them. */
    static void pipelinedWithAliases(String t) throws Exception {
        var c = connect();
        var received = c.publishes(ALL);
        subscribe(c, t + "/+");
        var publisher = connect().toAsync();
        for (int i = 0; i < 900; i++) publisher.publish(message(t + "/" + i / 3 % 40, i));
        for (int i = 0; i < 900; i++) {
            var m = received.receive();
            expect(m.getTopic() + " " + text(m), t + "/" + i / 3 % 40 + " " + i);
        }
    }

    /** The client finds a subscription's callback by its identifier. */
    static void requestResponse(String t) throws Exception {
        var service = connect().toAsync();
        service.subscribeWith().topicFilter(t).callback(m -> service.publishWith().topic(m.getResponseTopic().get())
            .correlationData(m.getCorrelationData().get()).send()).send().get();
        var c = connect();
        var received = c.publishes(ALL);
        subscribe(c, t + "/reply");
        var request = message(t, "ping").extend().responseTopic(t + "/reply").correlationData(new byte[] {0, -1}).build();
        c.publish(request);
        expect(received.receive().getCorrelationData(), request.getCorrelationData());
    }

    static void unacknowledgedReturns(String t) throws Exception {
        for (boolean resumed : new boolean[] {false, true}) {
            var c = builder().identifier(t).useMqttVersion5().buildBlocking();
            var received = c.publishes(ALL, true);
            expect(c.connectWith().cleanStart(false).noSessionExpiry().send().isSessionPresent(), resumed);
            if (!resumed) {
                subscribe(c, t);
                c.publish(message(t, "job"));
            }
            expect(text(received.receive()), "job");
            c.disconnect();
        }
    }

    /** Retained, shared and ordinary messages count towards one Receive Maximum. */
    static void oneReceiveMaximum(String t) throws Exception {
        var publisher = connect();
        for (int i = 0; i < 20; i++) publisher.publish(message(t + "/own/" + i, i).extend().retain(true).build());
        var c = connect();
        var received = c.publishes(ALL, true);
        subscribe(c, "$share/g/" + t + "/shared");
        subscribe(c, t + "/own/+");
        for (int i = 0; i < 40; i++) publisher.publish(message(t + (i % 2 == 0 ? "/shared" : "/own/live"), i));
        for (int i = 0; i < 60; i++) received.receive().acknowledge();
    }

    static void run(String name, Test test) {
        var task = new FutureTask<Void>(() -> {
            test.run(UUID.randomUUID().toString());
            return null;
        });
        new Thread(task).start();
        try {
            task.get(30, TimeUnit.SECONDS);
            System.out.println("ok " + name);
        } catch (Exception e) {
            System.out.println("FAIL " + name + " " + e);
            e.printStackTrace();
        }
    }

    public static void main(String[] args) {
        address = args[0].split(":");
        run("version3", HiveMq::version3);
        run("pipelinedWithAliases", HiveMq::pipelinedWithAliases);
        run("requestResponse", HiveMq::requestResponse);
        run("unacknowledgedReturns", HiveMq::unacknowledgedReturns);
        run("oneReceiveMaximum", HiveMq::oneReceiveMaximum);
        System.exit(0);
    }
}
