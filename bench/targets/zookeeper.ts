// A ZooKeeper of the same size. It gives the same promise for a write: a majority has synced it.
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { Child } from "../harness/child.ts";
import { freePorts } from "../harness/ports.ts";
import { tempDir } from "../harness/tempDir.ts";
import { newScope } from "../load/scope.ts";
import { startedSetup } from "./setup.ts";
import type { Target } from "./target.ts";

/** These are the names under which Debian's `libzookeeper-java` installs the libraries. */
const jars = [
  "zookeeper",
  "zookeeper-jute",
  "slf4j-simple",
  "slf4j-api",
  "metrics-core",
  "snappy-java",
];
const generator = "bench/load/ZooLoad.java";
const readyLine = /Peer state changed: \w+ - broadcast/;

export async function startZooKeeper(members: number, path = "/usr/share/java"): Promise<Target> {
  const files = jars.map((name) => join(path, `${name}.jar`));
  const missing = [...files, generator].find((file) => !existsSync(file));
  if (missing !== undefined) {
    throw new Error(
      `no ${missing}: --peer zookeeper needs a checkout, a JDK and libzookeeper-java`,
    );
  }

  const classPath = ["-cp", files.join(delimiter)];
  const ports = await freePorts(3 * members);
  const numbers = [...Array(members).keys()];
  const folder = tempDir();
  const servers = numbers.map((i) => {
    const dataDir = join(folder, `${i}`);
    const settings = [
      `dataDir=${dataDir}`,
      `clientPort=${ports[3 * i]}`,
      "clientPortAddress=127.0.0.1",
      "tickTime=2000",
      "initLimit=10",
      "syncLimit=5",
      "maxClientCnxns=0",
      "standaloneEnabled=false",
      "admin.enableServer=false",
      ...numbers.map((n) => `server.${n + 1}=127.0.0.1:${ports[3 * n + 1]}:${ports[3 * n + 2]}`),
    ];

    mkdirSync(dataDir);
    writeFileSync(join(dataDir, "myid"), `${i + 1}`);
    writeFileSync(join(dataDir, "zoo.cfg"), settings.join("\n"));

    const main = "org.apache.zookeeper.server.quorum.QuorumPeerMain";
    return new Child({ command: "java", args: [...classPath, main, join(dataDir, "zoo.cfg")] });
  });

  const close = async (): Promise<void> => {
    await Promise.all(servers.map((server) => server.stop()));
  };
  const ready = servers.map((server) => server.line({ pattern: readyLine, timeoutMs: 60_000 }));
  try {
    await Promise.all(ready);
  } catch (error) {
    await close();
    throw error;
  }

  return {
    name: "zookeeper",
    setup: startedSetup("ZooKeeper", { members }, "processes"),
    endpoints: numbers.map((i) => `127.0.0.1:${ports[3 * i]}`),
    pids: servers.map(({ pid }) => pid),
    scope: newScope(),
    access: async () => ({}),
    generator: ["java", ...classPath, "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", generator],
    [Symbol.asyncDispose]: close,
  };
}
