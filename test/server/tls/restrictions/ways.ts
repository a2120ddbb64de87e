// The columns of the table: each way on which a member meets a remote certificate.
import type { TestContext } from "node:test";
import type { CertificatePair } from "../../../../src/net/certificateFiles.ts";
import type { Member } from "./members.ts";
import { call, serve } from "./remoteEnds.ts";
import type { Role } from "./rows.ts";

export interface Way {
  /** The role of the remote end. */
  readonly role: Role;
  /** etcd has no tunnels. */
  readonly isTunnel: boolean;
  /** @returns whether the member accepts each of the certificates. */
  readonly attempt: (
    t: TestContext,
    member: Member,
    pairs: readonly CertificatePair[],
  ) => Promise<readonly boolean[]>;
}

interface CallerOptions {
  readonly isTunnel?: boolean;
  /** The verdict is that of a second call, which offers the session of the first. */
  readonly resumes?: boolean;
}

function asCaller(port: "client" | "peer", options: CallerOptions = {}): Way {
  const { isTunnel = false, resumes = false } = options;
  const attempt: Way["attempt"] = async (_, member, pairs) => {
    const directUrl = port === "client" ? member.clientUrl : member.peerUrl;
    const url = isTunnel ? member.peerUrl.replace("https", "tunnel+http") : directUrl;
    // Without a tunnel's URL, the port "client" would make the caller fall back to a tunnel.
    const route = isTunnel ? { port } : {};

    const verdicts: boolean[] = [];
    for (const pair of pairs) {
      const first = await call(url, pair, route);
      const last = resumes ? await call(url, pair, { ...route, session: first.session }) : first;
      verdicts.push(last.isAccepted);
    }
    return verdicts;
  };
  return { role: "client", isTunnel, attempt };
}

function asServer(action: "addPeers" | "askForMembers", isTunnel = false): Way {
  const attempt: Way["attempt"] = async (t, member, pairs) => {
    const servers = await Promise.all(pairs.map((pair) => serve(t, pair, isTunnel)));
    await member[action](servers.map(({ url }) => url));
    return await Promise.all(servers.map(({ isAccepted }) => isAccepted));
  };
  return { role: "server", isTunnel, attempt };
}

export const ways = {
  "client port": asCaller("client"),
  "client port, resumed": asCaller("client", { resumes: true }),
  "client port, tunnel": asCaller("client", { isTunnel: true }),
  "peer as caller": asCaller("peer"),
  "peer as caller, resumed": asCaller("peer", { resumes: true }),
  "peer as caller, tunnel": asCaller("peer", { isTunnel: true }),
  "member list": asServer("askForMembers"),
  "member list, tunnel": asServer("askForMembers", true),
  "peer as server": asServer("addPeers"),
  "peer as server, tunnel": asServer("addPeers", true),
} as const;
