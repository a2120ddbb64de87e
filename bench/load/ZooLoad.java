// A closed loop of callers on ZooKeeper's own client. It takes the flags and prints the figures of
// the Go generator (goClient.ts). A put is setData; a get is sync and getData; a serializable get is
// getData alone.
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.*;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.IntConsumer;
import org.apache.zookeeper.*;

public class ZooLoad {
  interface Call {
    /** Calls {@code done} with ZooKeeper's code, 0 for success. */
    void start(ZooKeeper session, int number, IntConsumer done);
  }

  static final Map<String, String> flags = new HashMap<>();
  static final List<ZooKeeper> sessions = new ArrayList<>();

  public static void main(String[] args) throws Exception {
    for (int i = 0; i < args.length; i++) {
      boolean hasValue = i + 1 < args.length && !args[i + 1].startsWith("-");
      flags.put(args[i].substring(1), hasValue ? args[++i] : "");
    }
    byte[] value = new byte[number("val-size")];
    Call call = callOf(value);
    String[] endpoints = flags.get("endpoints").split(",");
    for (int i = 0; i < Math.max(1, number("conns")); i++) {
      sessions.add(new ZooKeeper(endpoints[i % endpoints.length], 30_000, event -> {}));
      sessions.get(i).exists("/", false);
    }
    if (flags.containsKey("prefill")) {
      Call create = (session, n, done) -> session.create(key(n), value, ZooDefs.Ids.OPEN_ACL_UNSAFE,
          CreateMode.PERSISTENT, (code, path, context, name) -> done.accept(code), null);
      new Run(create, number("key-space")).await(100);
    }
    new Run(call, number("warmup")).await(number("clients"));
    measure(new Run(call, number("total")));
    System.exit(0);
  }

  static Call callOf(byte[] value) {
    String mode = flags.get("mode");
    if (!Set.of("put", "range").contains(mode) || number("rate") > 0 || flags.containsKey("sequential"))
      throw new IllegalArgumentException("ZooKeeper is measured by put and range, at random, in a closed loop");
    boolean isPut = mode.equals("put");
    boolean syncs = !isPut && !flags.containsKey("serializable");
    String[] keys = new String[number("key-space")];
    Arrays.setAll(keys, ZooLoad::key);
    return (session, n, done) -> {
      String key = keys[ThreadLocalRandom.current().nextInt(keys.length)];
      // A session keeps its order, so the read need not wait for the answer of the sync.
      if (syncs) session.sync(key, (code, path, context) -> {}, null);
      if (isPut) session.setData(key, value, -1, (code, path, context, stat) -> done.accept(code), null);
      else session.getData(key, false, (code, path, context, data, stat) -> done.accept(code), null);
    };
  }

  static void measure(Run run) throws Exception {
    String pids = flags.getOrDefault("pids", "self");
    Usage serversBefore = Usage.of(pids), ownBefore = Usage.of("self");
    long beganNs = System.nanoTime();
    run.await(number("clients"));
    double secs = (System.nanoTime() - beganNs) / 1e9;
    Usage servers = Usage.of(pids), own = Usage.of("self");
    double[] ms = run.latenciesMs;
    Arrays.sort(ms);
    double per100k = 1e5 / ms.length;
    Map<String, Number> figures = new TreeMap<>(Map.of(
        "ops", ms.length, "errors", run.errors.get(), "secs", secs, "qps", ms.length / secs,
        "avg_ms", Arrays.stream(ms).average().orElse(0),
        "client_cpu_per_100k", (own.cpuSec - ownBefore.cpuSec) * per100k,
        "server_cpu_per_100k", (servers.cpuSec - serversBefore.cpuSec) * per100k,
        "server_sys_per_100k", (servers.systemSec - serversBefore.systemSec) * per100k,
        "server_rss_mb", servers.rssMiB));
    Map.of("p50", .5, "p90", .9, "p99", .99, "p999", .999, "max", 1.)
        .forEach((name, share) -> figures.put(name + "_ms", ms[(int) (share * (ms.length - 1))]));
    StringJoiner json = new StringJoiner(",", "{", "}");
    figures.forEach((name, figure) -> json.add('"' + name + "\":" + figure));
    System.out.println(json);
  }

  static int number(String flag) {
    return Integer.parseInt(flags.getOrDefault(flag, "0"));
  }

  static String key(int number) {
    return String.format("/%0" + (number("key-size") - 1) + "d", number);
  }

  record Usage(double cpuSec, double systemSec, double rssMiB) {
    /** Linux counts time in hundredths of a second, and memory in pages of 4 KiB. */
    static Usage of(String pids) throws Exception {
      double user = 0, system = 0, pages = 0;
      for (String pid : pids.split(",")) {
        String[] fields = Files.readString(Path.of("/proc", pid, "stat")).split(" ");
        user += Long.parseLong(fields[13]);
        system += Long.parseLong(fields[14]);
        pages += Long.parseLong(fields[23]);
      }
      return new Usage((user + system) / 100, system / 100, pages / 256);
    }
  }

  static class Run {
    final Call call;
    final double[] latenciesMs;
    final CountDownLatch open;
    final AtomicInteger started = new AtomicInteger(), errors = new AtomicInteger();

    Run(Call call, int total) {
      this.call = call;
      latenciesMs = new double[total];
      open = new CountDownLatch(total);
    }

    void await(int callers) throws InterruptedException {
      for (int i = 0; i < callers; i++) next(sessions.get(i % sessions.size()));
      open.await();
    }

    void next(ZooKeeper session) {
      int number = started.getAndIncrement();
      if (number >= latenciesMs.length) return;
      long beganNs = System.nanoTime();
      call.start(session, number, code -> {
        latenciesMs[number] = (System.nanoTime() - beganNs) / 1e6;
        if (code != 0) errors.incrementAndGet();
        open.countDown();
        next(session);
      });
    }
  }
}
