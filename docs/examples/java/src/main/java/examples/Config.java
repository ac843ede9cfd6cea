package examples;

import io.etcd.jetcd.Client;
import java.util.Map;

/** Live configuration: the program follows its settings, and keeps the last valid ones. */
public final class Config {
  private static final String PREFIX = "/examples/config/";

  private record Settings(String greeting, int workers) {}

  private Config() {}

  public static void main(String[] args) {
    try (Client client = Etcd.connect()) {
      new Mirror(client, PREFIX, Config::changed).run();
    }
  }

  private static void changed(Map<String, String> values) {
    try {
      apply(parse(values));
    } catch (IllegalArgumentException invalid) {
      System.out.println("ignored: " + invalid.getMessage());
    }
  }

  /** Checks the settings as a whole. A missing key has its default. */
  private static Settings parse(Map<String, String> values) {
    String workers = values.getOrDefault("workers", "1");
    if (!workers.matches("[1-9][0-9]{0,2}")) {
      throw new IllegalArgumentException("workers must be from 1 to 999, not " + workers);
    }
    return new Settings(values.getOrDefault("greeting", "hello"), Integer.parseInt(workers));
  }

  /** This is where a server would store the settings in a volatile field that its handlers read. */
  private static void apply(Settings settings) {
    System.out.println("settings: greeting=" + settings.greeting() + " workers=" + settings.workers());
  }
}
