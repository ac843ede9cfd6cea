import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/** Makes one put for each line of its input, and prints "ok" or the error. The arguments are the endpoints. */
public final class Puts {
  public static void main(String[] endpoints) throws Exception {
    ByteSequence key = ByteSequence.from("jetcd", UTF_8);
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    try (Client client = Client.builder().endpoints(endpoints).build()) {
      while (input.readLine() != null) {
        try {
          client.getKVClient().put(key, key).get(3, TimeUnit.SECONDS);
          System.out.println("ok");
        } catch (ExecutionException | TimeoutException error) {
          System.out.println(error.toString().replaceAll("\\s+", " "));
        }
      }
    }
  }
}
