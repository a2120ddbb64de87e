// Compares the verdicts on generated chains with those of Go's crypto/x509, which etcd uses.
import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { once } from "node:events";
import { isIP } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { connect, type TLSSocket } from "node:tls";
import { promisify } from "node:util";
import { Prng } from "../../../../src/base/prng.ts";
import { certificateError } from "../../../../src/server/tls/certificatePolicy.ts";
import { projectRoot } from "../../../support/paths.ts";
import { withoutHangDetection } from "../../../support/runner/hangDetector.ts";
import { scaled } from "../../../support/scale.ts";
import {
  buildChain,
  type Chain,
  certificateChangeNames,
  chainChanges,
  goOnlyChanges,
} from "./chain.ts";
import { dialChain, pairOf, withCaller, withServer } from "./handshake.ts";

const roles = ["server", "client", "namedClient"] as const;
type Verdicts = Readonly<Record<(typeof roles)[number], boolean>>;

const seed = Number(process.env.QUORLET_SEED ?? 1);
const goMsMax = 240_000;
const noGo = spawnSync("go", ["version"]).status !== 0 && "needs go";

/** Every single change beside one that needs Go's rules, and then random combinations. */
function generateChanges(): readonly (readonly string[])[] {
  const random = new Prng(seed);
  const pick = (names: readonly string[]): string => names[random.integer(names.length)] ?? "";
  const changesOf = (role: string): string[] =>
    certificateChangeNames.map((name) => `${role}: ${name}`);
  const goOnly = Object.keys(goOnlyChanges);
  const others = [...Object.keys(chainChanges), ...changesOf("leaf"), ...changesOf("ca")];

  const lists = others.flatMap((change) => [
    [change, "CA issued again"],
    [change, "short wildcard"],
  ]);
  for (let count = 0; count < scaled(150); count++) {
    const hasRoot = random.oneIn(3);
    const changes = hasRoot ? ["intermediate"] : [];
    if (hasRoot && random.oneIn(2)) changes.push(pick(changesOf("root")));
    if (random.oneIn(3)) changes.push(pick(Object.keys(chainChanges)));
    for (let left = random.integer(3); left > 0; left--) changes.push(pick(others));
    for (let left = random.integer(3); left > 0; left--) changes.push(pick(goOnly));
    lists.push(changes);
  }
  return lists;
}

async function askGo(chains: readonly Chain[]): Promise<readonly Verdicts[]> {
  const input = JSON.stringify(
    chains.map(({ presented, trusted, host }) => ({
      presented: presented.map(({ raw }) => raw.toString("base64")),
      trusted: trusted.map(({ raw }) => raw.toString("base64")),
      host,
    })),
  );
  const program = join(projectRoot, "test/server/tls/chains/verify.go");
  const running = promisify(execFile)("go", ["run", program], {
    maxBuffer: 1 << 28,
    timeout: goMsMax,
  });
  running.child.stdin?.end(input);
  return JSON.parse((await withoutHangDetection(running)).stdout);
}

/** The verdict of Node.js alone on a server. */
async function acceptedServerBefore(chain: Chain): Promise<boolean> {
  const { host, trusted } = chain;
  return await withServer(pairOf(chain), (socket) =>
    once(
      connect({ socket, host, ca: trusted.join("") }).on("error", () => {}),
      "secureConnect",
    ),
  ).then(
    () => true,
    () => false,
  );
}

/** The verdict of OpenSSL alone on a caller. */
function acceptedCallerBefore(
  { authorized: client }: TLSSocket,
  { presented: [leaf], host }: Chain,
): Omit<Verdicts, "server"> {
  assert.ok(leaf);
  const match = isIP(host)
    ? leaf.checkIP(host)
    : leaf.checkHost(host, { subject: "never", partialWildcards: false });
  return { client, namedClient: client && match !== undefined };
}

async function judge(chain: Chain): Promise<{ now: Verdicts; before: Verdicts }> {
  const files = { issuers: chain.trusted, revocationFault: () => undefined };
  const rejected = { client: false, namedClient: false };
  const sockets = await withCaller(chain, (socket) => ({
    now: {
      client: certificateError(socket, files, {}) === undefined,
      namedClient: certificateError(socket, files, { allowedHostname: [chain.host] }) === undefined,
    },
    before: acceptedCallerBefore(socket, chain),
  })).catch((error) => {
    // OpenSSL does not present some certificates, or ends the handshake.
    assert.match(`${error.code} ${error.message}`, /SSL|handshake/);
    return { now: rejected, before: rejected };
  });

  return {
    now: { ...sockets.now, server: (await dialChain(chain)) === undefined },
    before: { ...sockets.before, server: await acceptedServerBefore(chain) },
  };
}

test("only Go's verdict adds to the accepted chains, and none is lost", {
  skip: noGo,
}, async (t) => {
  t.diagnostic(`QUORLET_SEED=${seed}`);
  const chains = generateChanges().map((changes) => buildChain(...changes));
  const verdictsOfGo = await askGo(chains);

  const acceptsIpv6 = await acceptedServerBefore(buildChain("IPv6"));
  const wrong: string[] = [];
  const counts = { gained: 0, kept: 0, rejectedByBoth: 0, acceptedOnlyByGo: 0 };
  for (const [at, chain] of chains.entries()) {
    const { now, before } = await judge(chain);
    for (const role of roles) {
      const go = verdictsOfGo[at]?.[role];
      const what = `${role} with ${chain.changes.join("; ")}`;
      // Other releases of Node.js accept what this one rejects by its defect with IPv6.
      const isNodeDefect = role === "server" && chain.host === "::1" && !acceptsIpv6;
      if (now[role] && !before[role] && !go && !isNodeDefect) wrong.push(`accepts a ${what}`);
      if (!now[role] && before[role]) wrong.push(`no longer accepts a ${what}`);

      if (now[role]) counts[before[role] ? "kept" : "gained"]++;
      else counts[go ? "acceptedOnlyByGo" : "rejectedByBoth"]++;
    }
  }

  t.diagnostic(`${chains.length} chains: ${JSON.stringify(counts)}`);
  assert.deepEqual(wrong, [], `QUORLET_SEED=${seed}\n${wrong.join("\n")}`);
  assert.ok(Math.min(counts.gained, counts.kept, counts.rejectedByBoth) > 100);
});
