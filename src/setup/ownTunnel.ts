// Tries the URL of a running member's tunnel. The member works through its outgoing connections
// even if that URL is wrong, so the mistake would otherwise appear only when a client needs it.

import { isTunnelUrl, tunnelPrefix } from "../net/tunnelUrl.ts";
import { errorReason } from "../pki/protocol.ts";
import type { LocalMember } from "./localMember.ts";
import type { Reporter } from "./reporter.ts";
import { send } from "./request.ts";

const responseMsMax = 3_000;

/** Only warns, because a host may be unable to reach its own public name. */
export async function checkOwnTunnels(local: LocalMember, reporter: Reporter): Promise<void> {
  const { peerUrls = [] } = await local.record();
  for (const url of peerUrls.filter(isTunnelUrl)) {
    await confirmTunnel(local, url).catch((error) => {
      reporter.warn(
        `--tunnel ${url.slice(tunnelPrefix.length)} does not lead to this member from here: ${errorReason(error)}\nCheck the URL and the proxy. If only this host cannot reach that URL, ignore this warning.`,
      );
    });
  }
}

async function confirmTunnel(local: LocalMember, url: string): Promise<void> {
  const found = await send({ ...local.target(url), timeoutMs: responseMsMax }, "members");
  const own = await local.request("members");
  if (found.clusterId !== own.clusterId || found.memberId !== own.memberId) {
    throw new Error("another member responds there");
  }
}
