package examples;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import java.util.concurrent.ExecutionException;

/** Leader election: of all candidates, the one with the oldest key leads. */
public final class Election {
  private static final ByteSequence ELECTION = Etcd.bytes("/examples/election");

  private Election() {}

  public static void main(String[] args) {
    if (args.length != 1) {
      Etcd.exitWithUsage("Election NAME");
    }
    Etcd.interruptOnSignal();
    try (Client client = Etcd.connect()) {
      Etcd.repeat(() -> {
        try (Session session = new Session(client)) {
          campaign(client, session, args[0]);
          lead(session, args[0]);
          return true;
        }
      });
    }
  }

  private static void campaign(Client client, Session session, String name)
      throws ExecutionException, InterruptedException {
    System.out.println(name + " is a candidate");
    var won = session.await(client.getElectionClient().campaign(ELECTION, session.lease(), Etcd.bytes(name)));
    // Our own key may have expired meanwhile.
    if (session.await(client.getKVClient().get(won.getLeader().getKey())).getCount() == 0) {
      throw Session.lost();
    }
  }

  /** Does the leader's work, which must stop when the session ends. Only then is the lease revoked. */
  private static void lead(Session session, String name) throws ExecutionException, InterruptedException {
    System.out.println(name + " leads");
    try {
      session.awaitEnd();
    } finally {
      System.out.println(name + " stopped leading");
    }
  }
}
