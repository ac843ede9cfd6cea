import io.etcd.jetcd.Client;
import io.etcd.jetcd.ClientBuilder;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.Map;

/**
 * Tests etcd servers with jetcd: keys, transactions, watches, leases, locks, elections and users.
 * The library resumes watches and keep-alives after a connection is lost, but does not repeat writes.
 */
public final class Program {
  private static final Map<String, Feature> FEATURES = new LinkedHashMap<>();

  static {
    FEATURES.put("kv", Store::kv);
    FEATURES.put("txn", Store::txn);
    FEATURES.put("watch", Watching::watch);
    FEATURES.put("burst", Watching::burst);
    FEATURES.put("watch-kill", Watching::watchKill);
    FEATURES.put("lease", Leases::lease);
    FEATURES.put("lease-kill", Leases::leaseKill);
    FEATURES.put("lock", Coordination::lock);
    FEATURES.put("election", Coordination::election);
    FEATURES.put("auth", Store::auth);
    FEATURES.put("tls", Secure::tls);
  }

  interface Feature {
    void run(Client client) throws Exception;
  }

  public static void main(String[] arguments) {
    int code = 0;
    for (Map.Entry<String, Feature> feature : FEATURES.entrySet()) {
      try (Client client = connect().build()) {
        feature.getValue().run(client);
        System.out.println(feature.getKey() + ": ok");
      } catch (Exception | AssertionError error) {
        error.printStackTrace();
        System.out.println(feature.getKey() + ": failed: " + error.toString().replaceAll("\\s+", " "));
        code = 1;
      }
    }
    System.exit(code);
  }

  static ClientBuilder connect() {
    return Client.builder()
        .endpoints(Arrays.stream(endpoints()).map(endpoint -> "http://" + endpoint).toArray(String[]::new));
  }

  static String[] endpoints() {
    return System.getenv("ENDPOINTS").split(",");
  }
}
