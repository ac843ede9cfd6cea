package examples;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.util.concurrent.ExecutionException;

/** A lock with a fencing token: a storage service rejects a holder that has been replaced. */
public final class Lock {
  private static final ByteSequence LOCK = Etcd.bytes("/examples/lock");

  private Lock() {}

  public static void main(String[] args) throws IOException {
    if (args.length == 2 && args[0].equals("storage")) {
      Storage.serve(Integer.parseInt(args[1]));
    } else if (args.length == 2 && args[0].equals("write")) {
      writeLines(URI.create("http://127.0.0.1:" + args[1]));
    } else {
      Etcd.exitWithUsage("Lock storage PORT | Lock write PORT");
    }
  }

  /** Takes the lock, writes one line of input, releases the lock, and starts over. */
  private static void writeLines(URI storage) {
    var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    HttpClient http = HttpClient.newHttpClient();
    try (Client client = Etcd.connect()) {
      Etcd.repeat(() -> {
        try (Session session = new Session(client)) {
          System.out.println("waiting for the lock");
          long token = lock(client, session);
          System.out.println("locked with token " + token + "; type a line");
          String line = input.readLine();
          if (line == null) {
            return false;
          }
          // The lock may be lost by now. Checking would not be enough: a pause can follow the check.
          System.out.print(http.send(put(storage, token, line), HttpResponse.BodyHandlers.ofString()).body());
          return true;
        }
      });
    }
  }

  /**
   * Waits for the lock, which is held until the session ends. Returns the token: the revision that created the
   * holder's key. Holders follow each other in this order, so tokens only grow.
   */
  private static long lock(Client client, Session session) throws ExecutionException, InterruptedException {
    ByteSequence key = session.await(client.getLockClient().lock(LOCK, session.lease())).getKey();
    var own = session.await(client.getKVClient().get(key)).getKvs();
    return own.stream().findFirst().orElseThrow(Session::lost).getCreateRevision();
  }

  private static HttpRequest put(URI storage, long token, String line) {
    return HttpRequest.newBuilder(storage)
        .header("Fencing-Token", Long.toString(token))
        .timeout(Duration.ofSeconds(Etcd.TIMEOUT_SECONDS))
        .PUT(HttpRequest.BodyPublishers.ofString(line))
        .build();
  }
}
