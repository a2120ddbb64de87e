// Selects the clusters to measure, and rejects settings that cannot apply to all of them.

import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { basename, resolve } from "node:path";
import { isExecutable } from "../../src/base/executable.ts";
import { type Program, quorlet, requireEtcd } from "../harness/programs.ts";
import { newScope, type Scope } from "../load/scope.ts";
import { conditionFlags, type TargetOptions, type Variant } from "../options.ts";
import { buildLabel } from "../sides.ts";
import { buildCommit } from "./commit.ts";
import { embeddedTarget } from "./embedded.ts";
import { existingTarget } from "./existing.ts";
import { startTarget } from "./started.ts";
import type { Target } from "./target.ts";
import { withTop } from "./top.ts";
import { startZooKeeper } from "./zookeeper.ts";

export type OpenTarget = (() => Promise<Target>) & { readonly variant?: Variant };

export const usesExisting = ({
  endpoints = [],
  against = [],
}: Pick<TargetOptions, "endpoints" | "against">): boolean => endpoints.length + against.length > 0;

export async function openTarget(options: TargetOptions): Promise<Target> {
  const { endpoints = [], pids = [], label, embedded, transport, connection } = options;
  if (endpoints.length > 0) {
    const name = label ?? endpoints.join();
    return await existingTarget({ name, endpoints, pids, scope: createScope(options) }, connection);
  }
  if (embedded) return await embeddedTarget(options);

  const name = label ?? (transport?.startsWith("ws") ? `quorlet ${transport}` : "quorlet");
  return await start({ ...quorlet, name }, options);
}

/** For each variant, the target followed by the one to compare it with, if any. */
export function selectTargets(options: TargetOptions): readonly OpenTarget[] {
  const { variants, label = quorlet.name } = options;
  if (variants === undefined) return targetAndPeer(options);

  return variants.flatMap((variant) =>
    targetAndPeer({ ...options, ...variant, label }).map((open) => {
      const openVariant = async (): Promise<Target> => {
        const target = await open();
        return { ...target, ...buildLabel(target.name, variant), variant };
      };
      return Object.assign(openVariant, { variant });
    }),
  );
}

function targetAndPeer(options: TargetOptions): readonly OpenTarget[] {
  rejectConflicts(options);

  const { peer, against = [], againstPids = [], againstLabel = "", connection } = options;
  const first = () => openTarget(options);
  if (peer !== undefined) {
    const both = [first, selectPeer(peer, options)];
    return options.peerFirst ? both.toReversed() : both;
  }
  if (against.length === 0) return [first];

  const other = { name: againstLabel, endpoints: against, pids: againstPids };
  return [first, () => existingTarget({ ...other, scope: createScope(options) }, connection)];
}

/** If either target is an existing cluster, both get keys of the same length. */
function createScope(options: TargetOptions): Scope {
  // The peer with users cannot compact, so neither side does.
  if (!usesExisting(options)) return newScope("", options.peer !== "users");
  return newScope(
    `${options.keyPrefix}${randomBytes(6).toString("hex")}/`,
    options.compact === true,
  );
}

const start = (program: Program, options: TargetOptions): Promise<Target> =>
  startTarget(program, options, createScope(options));

const peerSyntax = /^(\w+)(?:=(.+))?$/;

/** Whether a value of --peer selects another build of Quorlet. */
export const isBuild = (peer: string): boolean => /^(commit|build)(=|$)/.test(peer);

/** The program that a value of --peer selects; undefined if it selects something else. */
export function resolveProgram(peer: string): Program | undefined {
  const [, kind, path] = peerSyntax.exec(peer) ?? [];
  if (kind === "etcd") return requireEtcd(path);
  if (isBuild(peer) && isExecutable()) {
    throw new Error(
      `--peer ${kind} needs Node to run the other build, and this executable runs only its own code; run the benchmark in a checkout, or start the other build and pass --against`,
    );
  }
  if (kind === "commit") return buildCommit(path ?? "HEAD");
  if (kind !== "build") return undefined;

  const directory = resolve(path ?? "");
  const entry = resolve(directory, ".build/bundle/main.js");
  if (!existsSync(entry)) {
    throw new Error(`--peer build=DIR requires a built Quorlet; ${entry} does not exist`);
  }
  return { kind: "quorlet", name: `build ${basename(directory)}`, path: entry };
}

function selectPeer(peer: string, options: TargetOptions): OpenTarget {
  const program = resolveProgram(peer);
  if (program !== undefined) return () => start(program, options);

  const [, kind, path] = peerSyntax.exec(peer) ?? [];
  switch (kind) {
    case "zookeeper":
      return () => startZooKeeper(options.members, path);
    case "users":
      return () => start({ ...quorlet, name: "with users" }, { ...options, auth: true });
    case "top":
      return async () => await withTop(await start({ ...quorlet, name: "with top" }, options));
    default:
      throw new Error(
        `--peer must be etcd, zookeeper, commit, build, users or top; received "${peer}"`,
      );
  }
}

function rejectConflicts(options: TargetOptions): void {
  const { peer, client, transport, connection } = options;
  const conditions = Object.fromEntries(
    conditionFlags().map((flag) => [
      `--${flag.name()}`,
      Reflect.get(options, flag.attributeName()),
    ]),
  );
  const given: Readonly<Record<string, unknown>> = {
    "--endpoints": options.endpoints?.length,
    "--against": options.against?.length,
    "--memory": options.memory,
    "--data-dir": options.dataDir,
    "--embedded": options.embedded,
    "--tls": options.tls,
    "--auth": options.auth,
    ...conditions,
    "--user": connection.credentials ?? connection.access.token,
    "--cacert or --cert": connection.access.isSecure,
    "a TLS endpoint": options.endpoints?.some((endpoint) => /^(https|unixs):/.test(endpoint)),
    "--http-proxy": connection.access.proxy,
    "--peer": peer,
    "a list of values": options.variants,
    [`--peer ${peer?.split("=")[0]}`]: true,
    [`--client ${client}`]: true,
    [`--transport ${transport}`]: true,
  };

  const needProcesses = ["--tls", ...Object.keys(conditions)];
  const settings = [...needProcesses, "--auth"];
  const users = ["--auth", "--user", "--peer users"];
  const unequal = "both servers must have the same settings";
  const rules: readonly (readonly [string, readonly string[], string])[] = [
    [
      "--endpoints",
      [...settings, "--embedded"],
      "it configures a cluster that the benchmark starts",
    ],
    ["--against", ["--peer"], "a comparison has two sides"],
    [
      "a list of values",
      ["--endpoints", "--against", "--embedded"],
      "each value needs a new cluster in its own processes",
    ],
    ["--embedded", [...settings, "--peer", "--against"], "an embedded cluster uses no sockets"],
    ["--peer", ["--user", "a TLS endpoint", "--cacert or --cert"], unequal],
    ["--peer etcd", ["--memory", "--client ws"], unequal],
    ["--peer top", ["--tls", "--auth"], "top is started without credentials"],
    ["--peer zookeeper", [...settings, "--memory", "--data-dir"], unequal],
    [
      "--memory",
      [...needProcesses, "--transport ws"],
      "separate processes keep their data on disk",
    ],
    ["--transport port", needProcesses, "it requires separate processes"],
    ["--transport ws-threads", needProcesses, "it requires separate processes"],
    [
      "--client go",
      [...users, "--tls", "--cacert or --cert", "--uncached", "--http-proxy"],
      "use the built-in generator",
    ],
    ["--client ws", users, "use the built-in generator"],
  ];

  for (const [flag, conflicts, reason] of rules) {
    const other = given[flag] && conflicts.find((name) => given[name]);
    if (other) throw new Error(`${other} cannot be used with ${flag}: ${reason}`);
  }
}
