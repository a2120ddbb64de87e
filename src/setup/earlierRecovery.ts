// Detects a `--from-backup` that has stayed in a script. If this host has lost its disk since the
// recovery, the other members of the recovered cluster still dial its peer address every second.

import { createServer } from "node:https";
import type { Duplex } from "node:stream";
import { setTimeout as delay } from "node:timers/promises";
import type { Manifest } from "../backup/format.ts";
import { detectClusterOrigin } from "../backup/lineage.ts";
import { StartError } from "../base/startError.ts";
import type { CertificatePair } from "../net/certificateFiles.ts";
import { listenOn } from "../net/listen.ts";
import { retryAfterMsMax } from "../net/proxyBackoff.ts";
import { isTunnelUrl } from "../net/tunnelUrl.ts";
import { issueCertificate } from "../pki/issue.ts";
import { callerIn } from "../server/peers/handshake.ts";
import { acceptTunnels } from "../server/peers/tunnelAcceptor.ts";
import type { RecoveredMember } from "./recoveryRequest.ts";
import type { Reporter } from "./reporter.ts";

/** This exceeds the longest pause between a peer's attempts, unless a proxy has asked for one. */
const listenMs = 2_000;
/**
 * While this host was down, its tunnel's proxy may have sent Retry-After. The margin is for the
 * next attempt. The pause after a rejected login at an outgoing proxy is too long to wait for.
 */
const tunnelListenMs = retryAfterMsMax + 5_000;
const certificateValidMs = 3_600_000;

interface CheckOptions {
  readonly authority: CertificatePair;
  readonly reporter: Pick<Reporter, "info">;
  readonly sleep?: (ms: number) => Promise<void>;
}

/**
 * Members of the cluster from which the backup was taken are ignored: they are not evidence that
 * this command has run before.
 *
 * @throws {StartError} if a member of a cluster that was recovered from this backup calls.
 */
export async function checkNotRecovered(
  manifest: Manifest,
  { peerUrls, listenPeers }: RecoveredMember,
  { authority, reporter, sleep = delay }: CheckOptions,
): Promise<void> {
  const hosts = peerUrls.map((url) => new URL(url).hostname.replace(/^\[|\]$/g, ""));
  const certificate = issueCertificate({
    hosts,
    purposes: ["serverAuth"],
    issuer: authority,
    validMs: certificateValidMs,
  });

  const hasTunnel = peerUrls.some(isTunnelUrl);
  const callers = new Set<string>();
  const sockets: Duplex[] = [];
  const servers = listenPeers.map((address) => {
    const server = createServer({ ...certificate, ca: authority.cert, requestCert: true });
    if (hasTunnel) acceptTunnels(server, { isAuthenticated: () => false });
    server.on("connection", (socket) => sockets.push(socket));
    server.on("upgrade", ({ headers }, socket) => {
      const { clusterId, peerUrls: urls } = callerIn(headers);
      if (detectClusterOrigin(manifest, clusterId) !== undefined) {
        for (const url of urls) callers.add(url);
      }
      socket.destroy();
    });

    // The start of the member reports an address that cannot be used.
    return listenOn(server, address).then(
      () => server,
      () => undefined,
    );
  });

  const listening = (await Promise.all(servers)).flatMap((server) => server ?? []);
  if (listening.length > 0) {
    const totalMs = hasTunnel ? tunnelListenMs : listenMs;
    if (hasTunnel) {
      reporter.info(
        `Listening ${totalMs / 1_000} s for members of an earlier recovery, because the tunnel's proxy may have asked them to pause for up to ${retryAfterMsMax / 1_000} s.`,
      );
    }
    for (let leftMs = totalMs; leftMs > 0 && callers.size === 0; leftMs -= listenMs) {
      await sleep(Math.min(leftMs, listenMs));
    }
  }
  for (const server of listening) server.close();
  for (const socket of sockets) socket.destroy();

  if (callers.size === 0) return;
  throw new StartError(
    `this backup has been restored before, and that cluster still expects a member at this address. It is running at ${[...callers].sort().join(", ")}, and may have newer data. To replace the lost member, use join --replace instead of --from-backup. To restore the backup again, stop that cluster first`,
  );
}
