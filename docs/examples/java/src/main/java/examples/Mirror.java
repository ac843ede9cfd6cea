package examples;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.CompletableFuture.failedFuture;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.KeyValue;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.common.exception.CompactedException;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.watch.WatchEvent;
import io.etcd.jetcd.watch.WatchResponse;
import java.io.EOFException;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeoutException;
import java.util.function.Consumer;

/** A local copy of the keys below a prefix. */
final class Mirror {
  private final Client client;
  private final ByteSequence prefix;
  private final Consumer<Map<String, String>> changed;
  private final Map<String, String> values = new HashMap<>();
  /** The revision of the values; 0 if they must be loaded. */
  private long revision;

  /** Each map is the state at one revision, so it never has half of a transaction. Its keys lack the prefix. */
  Mirror(Client client, String prefix, Consumer<Map<String, String>> changed) {
    this.client = client;
    this.prefix = Etcd.bytes(prefix);
    this.changed = changed;
  }

  /** Reports all keys at the start and after changes, until the thread is interrupted. */
  void run() {
    Etcd.repeat(() -> {
      if (revision == 0) {
        load();
      }
      watch();
      return true;
    });
  }

  private void load() throws ExecutionException, TimeoutException, InterruptedException {
    var response = Etcd.get(client.getKVClient().get(prefix, GetOption.builder().isPrefix(true).build()));
    values.clear();
    response.getKvs().forEach(kv -> values.put(name(kv), kv.getValue().toString(UTF_8)));
    revision = response.getHeader().getRevision();
    System.err.println("loaded revision " + revision);
    changed.accept(Map.copyOf(values));
  }

  /** Applies changes until the watch breaks. */
  private void watch() throws ExecutionException, InterruptedException {
    WatchOption option = WatchOption.builder()
        .isPrefix(true)
        // Starting at the next revision leaves no gap after the read, or after the previous watch.
        .withRevision(revision + 1)
        // A member that is cut off from the others ends the watch, instead of staying silent.
        .withRequireLeader(true)
        .build();
    // The listener runs on a thread of the library, which must not block.
    var responses = new LinkedBlockingQueue<Future<WatchResponse>>();
    Watch.Listener listener = Watch.listener(
        response -> responses.add(completedFuture(response)),
        error -> responses.add(failedFuture(error)),
        () -> responses.add(failedFuture(new EOFException("the watch has ended"))));
    // Every error ends this watcher. If jetcd resumed it, it could skip changes that it had yet to catch up on.
    Watch.Watcher watcher = client.getWatchClient().watch(prefix, option, listener);
    try (watcher) {
      while (true) {
        responses.take().get().getEvents().forEach(this::apply);
        changed.accept(Map.copyOf(values));
      }
    } catch (ExecutionException error) {
      if (error.getCause() instanceof CompactedException) {
        revision = 0; // The missed changes are gone.
      }
      throw error;
    }
  }

  private void apply(WatchEvent event) {
    KeyValue kv = event.getKeyValue();
    if (event.getEventType() == WatchEvent.EventType.DELETE) {
      values.remove(name(kv));
    } else {
      values.put(name(kv), kv.getValue().toString(UTF_8));
    }
    revision = kv.getModRevision();
  }

  private String name(KeyValue kv) {
    return kv.getKey().substring(prefix.size()).toString(UTF_8);
  }
}
