// Finds every place in the source that can open a connection for a member, or accept one with TLS.
// A new one must use `TlsAcceptor.admit` and get a way in ways.ts, or state why it need not.
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { projectRoot } from "../../../support/paths.ts";
import type { ways } from "./ways.ts";

type EntryPoint = { readonly calls: number } & (
  | { readonly way: keyof typeof ways }
  | { readonly exemption: string }
);

const entryPoints: Readonly<Record<string, EntryPoint>> = {
  "server/tls/clientTls.ts": { calls: 1, way: "client port" },
  "server/tls/tunnelHandshakes.ts": { calls: 1, way: "peer as caller, tunnel" },
  "server/peers/peerListener.ts": { calls: 3, way: "peer as caller" },
  "server/peers/peerDialler.ts": { calls: 2, way: "peer as server" },
  "server/peers/fetchMembers.ts": { calls: 1, way: "member list" },
  "server/tls/ownPeerCertificate.ts": { calls: 2, exemption: "shakes hands with itself in memory" },
  "setup/request.ts": {
    calls: 1,
    exemption: "trusts only the peer CA, whose key every member has",
  },
  "setup/earlierRecovery.ts": { calls: 1, exemption: "responds to no request" },
  "setup/autojoin/coordination.ts": { calls: 2, exemption: "uses a shared key, not certificates" },
  "setup/autojoin/platform.ts": { calls: 1, exemption: "calls the API of Kubernetes" },
};

const folders = ["api", "launch/serve", "cluster", "pki", "restore", "server", "setup"];
const dialling =
  /(?<![\w#]|\w\.)(dial|dialBytes|viaDial|httpRequest|secureStream|fetch|new WebSocket)\((?!\))/g;
/** These count only in a file that can use them with TLS. */
const withTls =
  /(?<!function )\b(create\w*Server|connect|request|new TLSSocket|new (\w+\.)?Server)\(/g;
const tlsImport = /^import (?!type )[^;]*"node:(tls|https|http2)"|\("node:(tls|https|http2)"\)/m;

function countCalls(path: string): number {
  const text = readFileSync(join(projectRoot, "src", path), "utf8");
  const patterns = tlsImport.test(text) ? [dialling, withTls] : [dialling];
  return patterns.flatMap((pattern) => [...text.matchAll(pattern)]).length;
}

test("every listener and dialler is a way of the table, or has an exemption", () => {
  const paths = folders.flatMap((folder) =>
    readdirSync(join(projectRoot, "src", folder), { recursive: true, encoding: "utf8" })
      .filter((name) => name.endsWith(".ts"))
      .map((name) => `${folder}/${name.replaceAll("\\", "/")}`),
  );
  const found = paths.map((path) => [path, countCalls(path)] as const);
  const listed = Object.entries(entryPoints).map(([path, { calls }]) => [path, calls]);

  assert.deepEqual(
    Object.fromEntries(found.filter(([, calls]) => calls > 0)),
    Object.fromEntries(listed),
  );
});
