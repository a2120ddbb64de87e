// The clients of the table. Each runs until the process of the trial ends.
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { errorMessage } from "../../../src/base/builtins.ts";
import { Client } from "../../../src/client/client.ts";
import { connect } from "../../../src/client/connect.ts";
import { dialGrpc } from "../../../src/client/connection/grpcTransport.ts";
import { SocketChannel } from "../../../src/client/connection/socketChannel.ts";
import type { Dial } from "../../../src/client/connection/transport.ts";
import { parseProxyOption } from "../../../src/net/proxyRules.ts";
import { innerUrl, tunnelTo } from "../../../src/net/tunnelUrl.ts";
import { goClient } from "../../support/clients/goClient.ts";
import { findPython } from "../../support/clients/pythonEtcd3.ts";
import { projectRoot } from "../../support/paths.ts";
import { ClientRecord, type Duties, newsKey } from "./record.ts";
import type { Route } from "./routes.ts";
import type { TrialSite } from "./site.ts";
import type { ClientName } from "./table.ts";

const writePauseMs = 50;
const pollPauseMs = 100;

interface Start {
  readonly site: TrialSite;
  readonly route: Route;
  readonly record: ClientRecord;
  readonly leaseTtlSec: number;
}

interface ClientKind {
  readonly duties: Duties;
  /** A rejection counts as a problem of the client. */
  run(start: Start): Promise<void>;
}

const allDuties = { writes: true, watches: true, holdsLease: true };

const kinds: Record<ClientName, ClientKind> = {
  websocket: { duties: allDuties, run: (start) => runTyped(connectWithWebSocket(start), start) },
  grpc: { duties: allDuties, run: (start) => runTyped(connectWithGrpc(start), start) },
  watch: { duties: { watches: true }, run: runWatch },
  lock: { duties: { holdsLease: true }, run: runLock },
  backup: { duties: { watches: true }, run: runBackup },
  go: { duties: allDuties, run: runGo },
  python: { duties: allDuties, run: runPython },
};

export function startClient(name: ClientName, start: Omit<Start, "record">): ClientRecord {
  const { duties, run } = kinds[name];
  const record = new ClientRecord(name, duties);
  run({ ...start, record }).catch((error) => record.problems.push(errorMessage(error)));
  return record;
}

const connectWithWebSocket = ({ site, route }: Start): Client =>
  connect(route.endpoints, { tls: site.tlsFiles, httpProxy: route.httpProxy });

/** `connect` uses gRPC only for a server without WebSockets. */
function connectWithGrpc({ site, route }: Start): Client {
  const { caFile, certFile, keyFile } = site.tlsFiles;
  const tls = {
    ca: readFileSync(caFile),
    cert: readFileSync(certFile),
    key: readFileSync(keyFile),
  };
  const proxy = parseProxyOption(route.httpProxy ?? "", "httpProxy", {});

  const dial: Dial = (url, listener) =>
    dialGrpc(innerUrl(url), listener, { tls, proxy, tunnel: tunnelTo("client", url) });
  return new Client(new SocketChannel(route.endpoints, dial));
}

async function runTyped(client: Client, { record, leaseTtlSec }: Start): Promise<void> {
  const lease = await client.lease({ ttl: leaseTtlSec });
  lease.lost.addEventListener("abort", () => record.problems.push("it reported a lost lease"));
  await client.put(`lease/${record.client}`, "", { lease: lease.id });

  // With the default timeout, a write that stays on a failed member stops this loop for 30 s.
  const write = async (): Promise<void> => {
    for (let i = 1; ; i++) {
      const key = `${record.client}/${i}`;
      await client.put(key, "", { retryForMs: 30_000 }).then(
        ({ header }) => record.onWrite(key, header.memberId),
        () => {},
      );
      await sleep(writePauseMs);
    }
  };
  const watch = async (): Promise<void> => {
    for await (const { pair } of client.watch(newsKey)) {
      record.onEvent(pair.modRevision, pair.version);
    }
    throw new Error("its watch ended");
  };
  await Promise.all([write(), watch()]);
}

/** Rejects when the program ends. */
function runProgram(words: readonly string[], onLine: (line: string) => void): Promise<void> {
  const [command = "", ...args] = words;
  const child = spawn(command, args, { stdio: ["ignore", "pipe", "pipe"] });
  process.prependListener("exit", () => child.kill("SIGKILL"));

  let lastError = "";
  createInterface({ input: child.stdout }).on("line", onLine);
  createInterface({ input: child.stderr }).on("line", (line) => {
    lastError = line;
  });

  return new Promise((_, reject) => {
    child.on("error", reject);
    child.on("close", (code) => reject(new Error(`it exited with ${code}: ${lastError}`)));
  });
}

function buildCommand({ site, route }: Start, args: readonly string[]): string[] {
  const words = [...site.outside.executable, ...args, ...site.tlsFlags];
  words.push(`--endpoints=${route.endpoints}`);
  if (route.httpProxy !== undefined) words.push(`--http-proxy=${route.httpProxy}`);
  return words;
}

function runWatch(start: Start): Promise<void> {
  return runProgram(buildCommand(start, ["watch", newsKey, "--write-out=json"]), (line) => {
    for (const { kv } of JSON.parse(line).Events) start.record.onEvent(kv.mod_revision, kv.version);
  });
}

function runLock(start: Start): Promise<void> {
  const args = ["lock", "lease/lock", `--ttl=${start.leaseTtlSec}`];
  return runProgram(buildCommand(start, args), () => {});
}

async function runBackup(start: Start): Promise<void> {
  const url = `http://127.0.0.1:${await freePorts(1)}`;
  const flags = [`--to=${tempDir()}`, "--flush-interval=200ms", `--listen-metrics-urls=${url}`];

  const poll = async (): Promise<void> => {
    for (;;) {
      await sleep(pollPauseMs);
      const response = await fetch(`${url}/metrics`).catch(() => undefined);
      const page = (await response?.text()) ?? "";
      if (/^quorlet_backup_gaps_total [1-9]/m.test(page)) throw new Error("it recorded a gap");

      const revision = /^quorlet_backup_revision (\d+)/m.exec(page)?.[1];
      if (revision !== undefined) start.record.onArrival(Number(revision));
    }
  };
  await Promise.all([
    runProgram(buildCommand(start, ["backup", "run", ...flags]), () => {}),
    poll(),
  ]);
}

async function runGo(start: Start): Promise<void> {
  await runApplication([await goClient(tempDir()), "application"], start);
}

function runPython(start: Start): Promise<void> {
  const script = join(projectRoot, "test/e2e/clientFaults/application.py");
  return runApplication([findPython() ?? "python3", script], start);
}

/** It prints "write KEY MEMBER" and "event REVISION VERSION", and exits if it loses its lease. */
function runApplication(program: readonly string[], start: Start): Promise<void> {
  const { site, route, record, leaseTtlSec } = start;
  const { host } = new URL(route.endpoints[0] ?? "");

  return runProgram([...program, host, site.credentials, `${leaseTtlSec}`], (line) => {
    const [kind, first = "", second = ""] = line.split(" ");
    if (kind === "write") record.onWrite(first, BigInt(second));
    else if (kind === "event") record.onEvent(Number(first), Number(second));
    else record.problems.push(line);
  });
}
