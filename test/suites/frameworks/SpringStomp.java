import java.net.URI;
import java.net.http.*;
import java.security.Principal;
import java.util.*;
import java.util.concurrent.*;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.*;
import org.springframework.http.server.ServerHttpRequest;
import org.springframework.messaging.handler.annotation.*;
import org.springframework.messaging.simp.SimpMessagingTemplate;
import org.springframework.messaging.simp.annotation.SendToUser;
import org.springframework.messaging.simp.config.MessageBrokerRegistry;
import org.springframework.messaging.simp.stomp.*;
import org.springframework.messaging.simp.user.SimpUserRegistry;
import org.springframework.scheduling.concurrent.SimpleAsyncTaskScheduler;
import org.springframework.stereotype.Controller;
import org.springframework.web.socket.WebSocketHandler;
import org.springframework.web.socket.client.standard.StandardWebSocketClient;
import org.springframework.web.socket.config.annotation.*;
import org.springframework.web.socket.messaging.WebSocketStompClient;
import org.springframework.web.socket.server.support.DefaultHandshakeHandler;

/** Two instances of a chat application that share a broker through the STOMP relay. */
public class SpringStomp {
    static URI broker;

    @Configuration
    @EnableAutoConfiguration
    @EnableWebSocketMessageBroker
    @Import(Chat.class)
    public static class App implements WebSocketMessageBrokerConfigurer {
        public void registerStompEndpoints(StompEndpointRegistry endpoints) {
            endpoints.setPreserveReceiveOrder(true).addEndpoint("/chat").setHandshakeHandler(new DefaultHandshakeHandler() {
                protected Principal determineUser(ServerHttpRequest request, WebSocketHandler handler, Map<String, Object> attributes) {
                    return request.getURI()::getQuery;
                }
            });
        }

        public void configureMessageBroker(MessageBrokerRegistry registry) {
            registry.setApplicationDestinationPrefixes("/app").setPreservePublishOrder(true)
                .enableStompBrokerRelay("/topic", "/queue", "/exchange").setRelayHost(broker.getHost()).setRelayPort(broker.getPort())
                .setSystemHeartbeatSendInterval(2000).setSystemHeartbeatReceiveInterval(2000)
                .setUserDestinationBroadcast("/topic/unresolved-users").setUserRegistryBroadcast("/topic/user-registry");
        }
    }

    @Controller
    public static class Chat {
        @MessageMapping("/say") @SendTo("/topic/room.1")
        public String say(String text, Principal user) { return user.getName() + ": " + text; }

        @MessageMapping("/who") @SendToUser("/queue/answers")
        public String who(Principal user) { return user.getName(); }
    }

    static class Inbox implements StompFrameHandler {
        final BlockingQueue<Map.Entry<StompHeaders, String>> frames = new LinkedBlockingQueue<>();

        Inbox(StompSession session, String destination, Map<String, String> more) throws Exception {
            var headers = new StompHeaders();
            headers.setAll(more);
            headers.setDestination(destination);
            confirmed(session.subscribe(headers, this));
        }

        public Class<?> getPayloadType(StompHeaders headers) { return byte[].class; }

        public void handleFrame(StompHeaders headers, Object body) { frames.add(Map.entry(headers, new String((byte[]) body))); }

        StompHeaders expect(String body) throws Exception {
            var frame = frames.poll(30, TimeUnit.SECONDS);
            if (frame == null || !frame.getValue().equals(body)) throw new Exception("got " + frame + ", want " + body);
            return frame.getKey();
        }
    }

    static void confirmed(StompSession.Receiptable frame) throws Exception {
        var receipt = new CompletableFuture<Void>();
        frame.addReceiptTask(() -> receipt.complete(null));
        receipt.get(30, TimeUnit.SECONDS);
    }

    static void until(Callable<Boolean> condition) throws Exception {
        for (int i = 0; !condition.call(); i++) {
            if (i == 600) throw new TimeoutException();
            Thread.sleep(50);
        }
    }

    static boolean available(ApplicationContext app) { return app.getBean(StompBrokerRelayMessageHandler.class).isBrokerAvailable(); }

    static StompSession connect(ApplicationContext app, String user) throws Exception {
        until(() -> available(app));
        var client = new WebSocketStompClient(new StandardWebSocketClient());
        client.setTaskScheduler(new SimpleAsyncTaskScheduler());
        String url = "ws://127.0.0.1:" + app.getEnvironment().getProperty("local.server.port") + "/chat?" + user;
        var session = client.connectAsync(url, new StompSessionHandlerAdapter() {}).get(30, TimeUnit.SECONDS);
        session.setAutoReceipt(true);
        return session;
    }

    interface Test { void run() throws Exception; }

    static void test(String name, Test test) {
        try {
            test.run();
            System.out.println("ok " + name);
        } catch (Exception e) {
            System.out.println("FAIL " + name + " " + e);
        }
    }

    public static void main(String[] args) {
        broker = URI.create("stomp://" + args[1]);
        System.setProperty("org.springframework.boot.logging.LoggingSystem", "none");
        String[] options = {"--server.address=127.0.0.1", "--server.port=0", "--spring.main.banner-mode=off"};
        ApplicationContext one = SpringApplication.run(App.class, options), two = SpringApplication.run(App.class, options);
        var template = one.getBean(SimpMessagingTemplate.class);
        var queues = HttpRequest.newBuilder(URI.create("http://" + args[0] + "/api/queues"))
            .header("Authorization", "Basic " + Base64.getEncoder().encodeToString("guest:guest".getBytes())).build();
        var http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

        Test broadcast = () -> {
            var room = new Inbox(connect(two, "bob"), "/topic/room.*", Map.of());
            var ann = connect(one, "ann");
            for (int i = 0; i < 100; i++) ann.send("/app/say", ("hello " + i).getBytes());
            for (int i = 0; i < 100; i++) room.expect("ann: hello " + i);
        };
        test("broadcast", broadcast);
        test("replyToUser", () -> {
            for (String user : List.of("cat", "dan")) {
                var session = connect(one, user);
                var answers = new Inbox(session, "/user/queue/answers", Map.of());
                session.send("/app/who", new byte[1]);
                answers.expect(user);
            }
        });
        test("userOfAnotherInstance", () -> {
            var notes = new Inbox(connect(two, "eve"), "/user/exchange/amq.direct/notes", Map.of());
            template.convertAndSendToUser("eve", "/exchange/amq.direct/notes", Map.of("unread", 1));
            notes.expect("{\"unread\":1}");
        });
        test("sharedUserRegistry", () -> until(() -> one.getBean(SimpUserRegistry.class).getUser("eve") != null));
        test("userQueueIsDeleted", () -> {
            var session = connect(one, "fay");
            var alerts = new Inbox(session, "/user/queue/alerts", Map.of("auto-delete", "true"));
            template.convertAndSendToUser("fay", "/queue/alerts", "fire", Map.<String, Object>of("auto-delete", "true"));
            alerts.expect("fire");
            Callable<Boolean> exists = () -> http.send(queues, HttpResponse.BodyHandlers.ofString()).body().contains("alerts-user");
            until(exists);
            session.disconnect();
            until(() -> !exists.call());
        });
        test("acknowledgements", () -> {
            var session = connect(two, "gus");
            var jobs = new Inbox(session, "/queue/jobs", Map.of("ack", "client-individual"));
            template.convertAndSend("/queue/jobs", "job");
            session.acknowledge(jobs.expect("job").getAck(), false);
            confirmed(session.acknowledge(jobs.expect("job").getAck(), true));
        });
        test("relayReconnects", () -> {
            System.out.println("kill");
            until(() -> !available(one) && !available(two));
            System.in.read();
            broadcast.run();
        });
        Runtime.getRuntime().halt(0);
    }
}
