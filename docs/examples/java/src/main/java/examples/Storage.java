package examples;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;

/** The resource that the lock protects. It knows nothing of the cluster. */
final class Storage {
  /** A real resource saves this together with the data. */
  private long highest;

  static void serve(int port) throws IOException {
    HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", port), 0);
    server.createContext("/", new Storage()::handle);
    // A writer that pauses in the middle of a request must not hold up the others.
    server.setExecutor(request -> new Thread(request).start());
    server.start();
    System.out.println("listening on 127.0.0.1:" + port);
  }

  /** Checks the token and writes in one atomic step. */
  private synchronized boolean store(long token, String line) {
    if (token < highest) {
      return false;
    }
    highest = token;
    System.out.println("stored with token " + token + ": " + line);
    return true;
  }

  private void handle(HttpExchange exchange) throws IOException {
    try (exchange) {
      String token = exchange.getRequestHeaders().getFirst("Fencing-Token");
      String line = new String(exchange.getRequestBody().readAllBytes(), UTF_8);
      if (token == null || !token.matches("[0-9]{1,18}")) {
        respond(exchange, 400, "bad request");
      } else if (store(Long.parseLong(token), line)) {
        respond(exchange, 200, "accepted");
      } else {
        respond(exchange, 409, "rejected: token " + token + " is stale");
      }
    }
  }

  private static void respond(HttpExchange exchange, int status, String text) throws IOException {
    byte[] body = (text + "\n").getBytes(UTF_8);
    exchange.sendResponseHeaders(status, body.length);
    exchange.getResponseBody().write(body);
  }
}
