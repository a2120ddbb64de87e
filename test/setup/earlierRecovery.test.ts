// For how long a recovery listens for the members of an earlier one.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Manifest } from "../../src/backup/format.ts";
import { retryAfterMsMax } from "../../src/net/proxyBackoff.ts";
import { issueCertificate } from "../../src/pki/issue.ts";
import { checkNotRecovered } from "../../src/setup/earlierRecovery.ts";

const authority = issueCertificate({ hosts: ["ca"], purposes: ["serverAuth"], validMs: 60_000 });

async function listenAt(...peerUrls: string[]): Promise<{ waitedMs: number; output: string }> {
  const listenPeers = [{ host: "127.0.0.1", port: 0 }];
  const member = { name: "m1", peerUrls, listenPeers, storeEngine: "auto" } as const;
  const result = { waitedMs: 0, output: "" };

  await checkNotRecovered({ backupId: "b" } as Manifest, member, {
    authority,
    reporter: {
      info: (message) => {
        result.output += message;
      },
    },
    sleep: async (ms) => {
      result.waitedMs += ms;
    },
  });
  return result;
}

test("a recovery behind a tunnel outlasts a peer's pause after Retry-After, and says why", async () => {
  const { waitedMs, output } = await listenAt("tunnel+https://127.0.0.1:443/a");

  assert.ok(waitedMs >= retryAfterMsMax + 2_000, `${waitedMs} ms`);
  assert.match(output, /Listening 35 s .* proxy may have asked them to pause/);
});

test("a recovery with a direct URL and a tunnel listens as long as one with only a tunnel", async () => {
  const tunnelUrl = "tunnel+https://127.0.0.1:443/a";

  assert.deepEqual(await listenAt("https://127.0.0.1:2380", tunnelUrl), await listenAt(tunnelUrl));
});

test("a recovery without a tunnel listens for two seconds", async () => {
  assert.deepEqual(await listenAt("https://127.0.0.1:2380"), { waitedMs: 2_000, output: "" });
});
