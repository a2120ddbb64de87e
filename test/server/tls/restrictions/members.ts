// The members that the table examines: a process of Quorlet or etcd, or the parts of one in this
// process. Only those parts can have both a tunnel and any settings, or another clock.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { MemberProcess } from "../../../../bench/harness/memberProcess.ts";
import { freePorts } from "../../../../bench/harness/ports.ts";
import { tempDir } from "../../../../bench/harness/tempDir.ts";
import { MemberId } from "../../../../src/base/brand.ts";
import { silentLog } from "../../../../src/base/ports.ts";
import { Prng } from "../../../../src/base/prng.ts";
import { connect } from "../../../../src/client/connect.ts";
import { openHttpFrontend } from "../../../../src/server/listener/httpFrontend.ts";
import { Listener } from "../../../../src/server/listener/listener.ts";
import { fetchMembers } from "../../../../src/server/peers/fetchMembers.ts";
import { listenForPeers } from "../../../../src/server/peers/peerListener.ts";
import { SocketLink } from "../../../../src/server/peers/socket.ts";
import { PeerTls } from "../../../../src/server/tls/peerTls.ts";
import { retryTransient } from "../../../support/turns.ts";
import { rootFile, type Settings } from "./rows.ts";

export interface Member {
  readonly clientUrl: string;
  readonly peerUrl: string;
  /** Makes the member dial these URLs as those of its peers. */
  addPeers(urls: readonly string[]): Promise<void>;
  /** Makes a member with the same settings ask these URLs for the member list. */
  askForMembers(urls: readonly string[]): Promise<void>;
}

/** @param etcd the path of etcd, to start it instead of Quorlet. */
export async function startProcess(
  t: TestContext,
  settings: Settings,
  etcd?: string,
): Promise<Member> {
  const [client, peer, plain, joinerClient, joinerPeer] = await freePorts(5);
  const clientUrl = `https://127.0.0.1:${client}`;
  const peerUrl = `https://127.0.0.1:${peer}`;
  const plainUrl = `http://127.0.0.1:${plain}`;

  const launch = (keys: object): void => {
    const member = new MemberProcess({
      env: { SSL_CERT_FILE: rootFile, NODE_EXTRA_CA_CERTS: rootFile },
    });
    t.after(() => member.kill());
    if (etcd !== undefined) member.executable = [etcd];
    member.launch([
      "--config-file",
      writeConfig(settings, { "data-dir": member.dataDir, ...keys }),
    ]);
  };

  launch(addressKeys(`${plainUrl},${clientUrl}`, peerUrl, []));
  const operator = connect(plainUrl);
  t.after(() => operator.close());
  await retryTransient(() => operator.put("ready", ""), "the member serves");

  return {
    clientUrl,
    peerUrl,
    async addPeers(urls) {
      for (const url of urls) await operator.maintenance.addMember([url], { learner: true });
    },
    async askForMembers(urls) {
      const keys = addressKeys(
        `https://127.0.0.1:${joinerClient}`,
        `https://127.0.0.1:${joinerPeer}`,
        urls,
      );
      launch({ ...keys, "initial-cluster-state": "existing" });
    },
  };
}

function addressKeys(clientUrls: string, peerUrl: string, others: readonly string[]): object {
  return {
    name: "m0",
    "listen-client-urls": clientUrls,
    "advertise-client-urls": clientUrls,
    "listen-peer-urls": peerUrl,
    "initial-advertise-peer-urls": peerUrl,
    "initial-cluster": [peerUrl, ...others].map((url, at) => `m${at}=${url}`).join(),
  };
}

/** Only a file can limit the common names of clients. */
function writeConfig(settings: Settings, keys: object): string {
  const security = {
    "cert-file": settings.certFile,
    "key-file": settings.keyFile,
    "trusted-ca-file": settings.trustedCaFile,
    "allowed-cn": settings.allowedCn,
    "allowed-hostname": settings.allowedHostname,
  };
  const config = {
    ...keys,
    "max-learners": 32,
    "strict-reconfig-check": false,
    "client-transport-security": security,
    "peer-transport-security": security,
    ClientTLSInfo: { CRLFile: settings.crlFile },
    PeerTLSInfo: { CRLFile: settings.crlFile },
  };

  const path = join(tempDir(), "etcd.yml");
  writeFileSync(path, JSON.stringify(config));
  return path;
}

/** Its peer port also accepts tunnels. */
export async function startParts(t: TestContext, settings: Settings): Promise<Member> {
  const address = { host: "127.0.0.1", port: 0 };
  const methods = { unary: new Map(), stream: new Map() };
  const onInternalError = (error: unknown): void => assert.fail(`${error}`);
  const listener = new Listener({ onInternalError });
  listener.serve(methods, openHttpFrontend({ methods, onInternalError }));
  const clients = await listener.listen(address, { tls: settings });

  const tls = new PeerTls(settings, silentLog);
  const self = { clusterId: 1n, id: MemberId(1n) };
  const link = new SocketLink({ self, random: new Prng(1), log: silentLog, tls });
  const peers = await listenForPeers(link, { ...address, tls, tunnels: listener });
  t.after(async () => {
    link.close();
    await Promise.all([peers.close(), listener.close({ graceMs: 0 })]);
  });

  return {
    clientUrl: `https://127.0.0.1:${clients.port}`,
    peerUrl: `https://127.0.0.1:${peers.port}`,
    async addPeers(urls) {
      for (const [at, url] of urls.entries()) link.setPeer(MemberId(BigInt(at + 2)), url);
    },
    async askForMembers(urls) {
      await Promise.allSettled(urls.map((url) => fetchMembers(url, tls)));
    },
  };
}
