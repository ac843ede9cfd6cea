package examples;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.options.PutOption;
import java.util.Map;
import java.util.TreeSet;

/** Service discovery: each instance keeps a key alive, and its callers watch these keys. */
public final class Discovery {
  private static final String PREFIX = "/examples/services/web/";

  private Discovery() {}

  public static void main(String[] args) {
    try (Client client = Etcd.connect()) {
      if (args.length == 2 && args[0].equals("register")) {
        register(client, args[1]);
      } else if (args.length == 1 && args[0].equals("watch")) {
        new Mirror(client, PREFIX, Discovery::show).run();
      } else {
        Etcd.exitWithUsage("Discovery register ADDRESS | Discovery watch");
      }
    }
  }

  /**
   * Announces the address for as long as this process runs. A lost lease takes the key with it, so each new session
   * puts it again.
   */
  private static void register(Client client, String address) {
    Etcd.interruptOnSignal();
    Etcd.repeat(() -> {
      try (Session session = new Session(client)) {
        PutOption leased = PutOption.builder().withLeaseId(session.lease()).build();
        session.await(client.getKVClient().put(Etcd.bytes(PREFIX + address), ByteSequence.EMPTY, leased));
        System.out.println("registered " + address);
        session.awaitEnd();
        return true;
      }
    });
  }

  private static void show(Map<String, String> instances) {
    System.out.println("instances: " + new TreeSet<>(instances.keySet()));
  }
}
