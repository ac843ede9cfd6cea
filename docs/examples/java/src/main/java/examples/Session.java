package examples;

import static java.util.concurrent.TimeUnit.NANOSECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import io.etcd.jetcd.Client;
import io.etcd.jetcd.Lease;
import io.etcd.jetcd.common.exception.ErrorCode;
import io.etcd.jetcd.common.exception.EtcdException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeoutException;

/** A lease that is renewed until it is lost or closed. Closing revokes it, which deletes its keys. */
final class Session implements AutoCloseable {
  /** Long enough to outlast an election of the cluster's leader. */
  private static final int TTL_SECONDS = 10;

  private final Lease leases;
  private final long lease;
  private final Thread renewer;
  private final CompletableFuture<Void> end = new CompletableFuture<>();

  Session(Client client) throws ExecutionException, TimeoutException, InterruptedException {
    leases = client.getLeaseClient();
    long deadline = System.nanoTime() + SECONDS.toNanos(TTL_SECONDS);
    lease = Etcd.get(leases.grant(TTL_SECONDS)).getID();
    renewer = new Thread(() -> renew(deadline));
    renewer.start();
  }

  long lease() {
    return lease;
  }

  /** Waits for a response, and fails if the session ends first. */
  <T> T await(CompletableFuture<T> response) throws ExecutionException, InterruptedException {
    CompletableFuture.anyOf(end, response).get();
    return response.get();
  }

  /** Waits until the session ends, and then fails. */
  void awaitEnd() throws ExecutionException, InterruptedException {
    end.get();
  }

  static ExecutionException lost() {
    return new ExecutionException("the lease is lost", null);
  }

  /** Counts the time to live from the sending of a renewal, so that it ends here before it ends in the cluster. */
  private void renew(long deadline) {
    try {
      for (long sent = System.nanoTime(); deadline - sent > 0; sent = System.nanoTime()) {
        try {
          leases.keepAliveOnce(lease).get(Math.min(SECONDS.toNanos(2), deadline - sent), NANOSECONDS);
          deadline = sent + SECONDS.toNanos(TTL_SECONDS);
        } catch (ExecutionException | TimeoutException error) {
          if (error.getCause() instanceof EtcdException cause && cause.getErrorCode() == ErrorCode.NOT_FOUND) {
            return;
          }
          // Any other error says nothing about the lease. The next renewal may reach another member.
        }
        NANOSECONDS.sleep(Math.min(SECONDS.toNanos(1), deadline - System.nanoTime()));
      }
    } catch (InterruptedException closed) {
      Thread.currentThread().interrupt();
    } finally {
      end.completeExceptionally(lost());
    }
  }

  @Override
  public void close() {
    renewer.interrupt();
    // If this fails, the lease expires by itself.
    leases.revoke(lease).orTimeout(Etcd.TIMEOUT_SECONDS, SECONDS).exceptionally(error -> null).join();
  }
}
