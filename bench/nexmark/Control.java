import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.util.Map;

/** Control receives the benchmark's commands: a POST to a command's name, with its argument as the body. */
final class Control {
  interface Command {
    void run(String argument) throws Exception;
  }

  /** Listens on a loopback port. A command that fails is answered with status 500 and the stack trace. */
  static void serve(int port, Map<String, Command> commands) throws IOException {
    System.setProperty("sun.net.httpserver.nodelay", "true");
    HttpServer server = HttpServer.create(new InetSocketAddress(InetAddress.getLoopbackAddress(), port), 0);
    commands.forEach((name, command) -> server.createContext("/" + name, exchange -> {
      try {
        command.run(new String(exchange.getRequestBody().readAllBytes(), StandardCharsets.UTF_8));
        exchange.sendResponseHeaders(200, -1);
      } catch (Throwable failure) {
        StringWriter trace = new StringWriter();
        failure.printStackTrace(new PrintWriter(trace));
        exchange.sendResponseHeaders(500, 0);
        exchange.getResponseBody().write(trace.toString().getBytes(StandardCharsets.UTF_8));
      } finally {
        exchange.close();
      }
    }));
    server.start();
  }
}
