import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.watch.WatchEvent;
import io.etcd.jetcd.watch.WatchResponse;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;

/** Watches, with and without killed members. */
final class Watching {
  private Watching() {}

  static void watch(Client client) throws Exception {
    var kv = client.getKVClient();
    ByteSequence b = Check.bytes("watch/b");
    long first = Check.get(kv.put(Check.bytes("watch/a"), Check.bytes("1"))).getHeader().getRevision();
    Check.get(kv.put(b, Check.bytes("2")));
    Check.get(kv.delete(Check.bytes("watch/a")));
    Events all = new Events();
    WatchOption fromFirst = WatchOption.builder().isPrefix(true).withRevision(first).build();
    Events ofB = new Events();
    WatchOption resumed = WatchOption.builder().withRevision(first + 2).withPrevKV(true).withNoDelete(true).build();
    try (Watch.Watcher ignored = client.getWatchClient().watch(Check.bytes("watch/"), fromFirst, all)) {
      List<WatchEvent> events = all.next(3);
      Check.get(kv.put(Check.bytes("elsewhere"), Check.bytes("x")));
      Check.get(kv.put(b, Check.bytes("3")));
      events.addAll(all.next(1));
      List<String> expected =
          List.of(
              "PUT watch/a=1 " + first,
              "PUT watch/b=2 " + (first + 1),
              "DELETE watch/a= " + (first + 2),
              "PUT watch/b=3 " + (first + 4));
      Check.equal("past and new events", shown(events), expected);
    }
    try (Watch.Watcher ignored = client.getWatchClient().watch(b, resumed, ofB)) {
      List<WatchEvent> events = ofB.next(1);
      Check.equal("event after resuming the watch", shown(events), List.of("PUT watch/b=3 " + (first + 4)));
      Check.equal("previous value", events.get(0).getPrevKV().getValue(), Check.bytes("2"));
    }
  }

  static void burst(Client client) throws Exception {
    ByteSequence key = Check.bytes("burst");
    long first = Check.get(client.getKVClient().put(key, Check.bytes("0"))).getHeader().getRevision();
    WatchOption option = WatchOption.builder().withRevision(first).build();
    for (boolean isLive : List.of(true, false)) {
      Events watched = new Events();
      try (Watch.Watcher ignored = client.getWatchClient().watch(key, option, watched)) {
        if (isLive) {
          Check.ask("burst");
        }
        List<WatchEvent> events = watched.next(1202);
        for (int at = 0; at < events.size(); at++) {
          Check.equal("version", events.get(at).getKeyValue().getVersion(), at + 1L);
        }
        Check.equal("size of the large value", events.get(1).getKeyValue().getValue().size(), 200_000);
      }
    }
  }

  private static List<String> shown(List<WatchEvent> events) {
    List<String> lines = new ArrayList<>();
    for (WatchEvent event : events) {
      String pair = Check.pairs(List.of(event.getKeyValue())).get(0);
      lines.add(event.getEventType() + " " + pair + " " + event.getKeyValue().getModRevision());
    }
    return lines;
  }

  static void watchKill(Client client) throws Exception {
    ByteSequence key = Check.bytes("crash");
    long revision = Check.get(client.getKVClient().put(key, Check.bytes("0"))).getHeader().getRevision();
    Map<Long, String> acknowledged = new HashMap<>(Map.of(revision, "0"));
    Events events = new Events();
    // The library resumes the watch when a member exits.
    WatchOption option = WatchOption.builder().withRevision(revision).build();
    try (Watch.Watcher ignored = client.getWatchClient().watch(key, option, events)) {
      for (int member = 1; member <= Program.endpoints().length; member++) {
        Check.ask("kill " + member);
        for (int put = 0; put < 5; put++) {
          String value = Integer.toString(acknowledged.size());
          revision = putUntil(client, key, value);
          acknowledged.put(revision, value);
        }
        Check.ask("wait");
      }
      checkHistory(events, acknowledged, revision);
    }
  }

  /** Repeats a put until it succeeds. */
  private static long putUntil(Client client, ByteSequence key, String value) throws Exception {
    long[] revision = {0};
    Check.until(
        "put " + value,
        () -> {
          try {
            var put = client.getKVClient().put(key, Check.bytes(value), PutOption.DEFAULT);
            revision[0] = put.get(3, TimeUnit.SECONDS).getHeader().getRevision();
            return true;
          } catch (java.util.concurrent.ExecutionException | java.util.concurrent.TimeoutException error) {
            return false;
          }
        });
    return revision[0];
  }

  /** The versions of the key must be consecutive, and every acknowledged put must have an event. */
  private static void checkHistory(Events events, Map<Long, String> acknowledged, long last) throws Exception {
    long revision = 0;
    for (long version = 1; revision < last; version++) {
      var kv = events.next(1).get(0).getKeyValue();
      revision = kv.getModRevision();
      Check.equal("version of the key", kv.getVersion(), version);
      String value = acknowledged.remove(revision);
      Check.equal("value at " + revision, kv.getValue().toString(UTF_8), value == null ? kv.getValue().toString(UTF_8) : value);
    }
    Check.equal("acknowledged puts without an event", acknowledged, Map.of());
  }

  /** A listener that queues events. */
  private static final class Events implements Watch.Listener {
    private final BlockingQueue<WatchEvent> queue = new LinkedBlockingQueue<>();

    @Override
    public void onNext(WatchResponse response) {
      queue.addAll(response.getEvents());
    }

    @Override
    public void onError(Throwable error) {
      // The library reports each lost connection and watches again.
      System.err.println("watch: " + error);
    }

    @Override
    public void onCompleted() {}

    List<WatchEvent> next(int count) throws InterruptedException {
      List<WatchEvent> events = new ArrayList<>();
      while (events.size() < count) {
        WatchEvent event = queue.poll(Check.PATIENCE_SECONDS, TimeUnit.SECONDS);
        if (event == null) {
          throw new AssertionError(events.size() + " of " + count + " events");
        }
        events.add(event);
      }
      return events;
    }
  }
}
