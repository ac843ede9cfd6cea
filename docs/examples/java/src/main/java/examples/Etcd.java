package examples;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import java.io.IOException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.logging.Level;
import java.util.logging.Logger;

/** What all examples share: a client, timeouts and retries. */
final class Etcd {
  static final int TIMEOUT_SECONDS = 5;

  /** Something that may fail, and returns whether it wants to run again. */
  interface Attempt {
    boolean run() throws ExecutionException, TimeoutException, IOException, InterruptedException;
  }

  private Etcd() {}

  /** Returns a client for the members in ETCD_ENDPOINTS. */
  static Client connect() {
    Logger.getLogger("").setLevel(Level.WARNING); // Hides the notices of gRPC.
    String endpoints = System.getenv().getOrDefault("ETCD_ENDPOINTS", "http://127.0.0.1:2379");
    // By default, requests that have timed out here would queue up until a member is reachable.
    return Client.builder().endpoints(endpoints.split(",")).waitForReady(false).build();
  }

  static ByteSequence bytes(String text) {
    return ByteSequence.from(text, UTF_8);
  }

  /** Waits for a response, but not forever. */
  static <T> T get(Future<T> response) throws ExecutionException, TimeoutException, InterruptedException {
    return response.get(TIMEOUT_SECONDS, TimeUnit.SECONDS);
  }

  /** Repeats an attempt until it returns false or the thread is interrupted. Pauses after each failure. */
  static void repeat(Attempt attempt) {
    try {
      for (boolean again = true; again; ) {
        try {
          again = attempt.run();
        } catch (ExecutionException | TimeoutException | IOException error) {
          System.err.println("trying again: " + (error.getCause() == null ? error : error.getCause()));
          Thread.sleep(1000);
        }
      }
    } catch (InterruptedException stop) {
      Thread.currentThread().interrupt();
    }
  }

  /** Lets Ctrl-C and SIGTERM interrupt the calling thread, and gives it time to revoke its lease. */
  static void interruptOnSignal() {
    Thread caller = Thread.currentThread();
    Runtime.getRuntime().addShutdownHook(new Thread(() -> {
      caller.interrupt();
      try {
        TimeUnit.SECONDS.timedJoin(caller, TIMEOUT_SECONDS);
      } catch (InterruptedException stop) {
        Thread.currentThread().interrupt();
      }
    }));
  }

  static void exitWithUsage(String usage) {
    System.err.println("usage: " + usage);
    System.exit(1);
  }
}
