// Two misconfigured members: the log of each names the cause.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { after, describe, test } from "node:test";
import { freePorts } from "../../../bench/harness/ports.ts";
import { MemberId } from "../../../src/base/brand.ts";
import type { LogFields } from "../../../src/base/ports.ts";
import { PeerNetwork } from "../../../src/server/host/peerNetwork.ts";
import type { PeerTlsSettings } from "../../../src/server/tls/peerTls.ts";
import {
  CertificateFolder,
  hasOpenssl,
  type Issued,
  noOpensslReason,
} from "../../support/certificates.ts";

interface End {
  readonly tls?: PeerTlsSettings;
  readonly clusterId?: bigint;
  readonly logs: RegExp;
}

async function open(id: bigint, { tls, clusterId = 1n, logs }: End) {
  const [port = 0] = await freePorts(1);
  const events = new EventEmitter();
  let text = "";
  const warn = (message: string, fields?: LogFields): void => {
    text += `${message} ${Object.values(fields ?? {}).join(" ")}\n`;
    if (logs.test(text)) events.emit("logged");
  };
  const logged = once(events, "logged", { signal: AbortSignal.timeout(20_000) }).catch(() => {});

  const network = new PeerNetwork({ debug() {}, info() {}, warn, error: warn });
  const listen = [{ host: "127.0.0.1", port, isTls: tls !== undefined }];
  await network.listen({ listen, urls: [`https://127.0.0.1:${port}`], ...(tls && { tls }) });
  network.open({
    self: { clusterId, id: MemberId(id) },
    electionTicks: 10,
    peerStatus: () => "member",
    acceptsRelayed: () => true,
    members: () => "",
  });

  const verify = (): Promise<void> => logged.then(() => assert.match(text, logs));
  return { network, port, verify, [Symbol.dispose]: () => network.close() };
}

async function connect(from: End, to: End): Promise<void> {
  using dialler = await open(1n, from);
  using listener = await open(2n, to);
  const peerUrls = [`${from.tls ? "https" : "http"}://127.0.0.1:${listener.port}`];

  dialler.network.follow([
    { id: MemberId(2n), name: "", logId: 0, peerUrls, clientUrls: [], isLearner: false },
  ]);

  await Promise.all([dialler.verify(), listener.verify()]);
  assert.equal(dialler.network.link.connected(MemberId(2n)), false);
}

describe("both ends log the cause of a connection failure", {
  skip: !hasOpenssl() && noOpensslReason,
}, () => {
  const own = new CertificateFolder();
  const other = new CertificateFolder();
  after(() => {
    for (const folder of [own, other]) folder[Symbol.dispose]();
  });

  const tlsOf = ({ cert, key }: Issued): PeerTlsSettings => ({
    certFile: cert,
    keyFile: key,
    trustedCaFile: own.ca.cert,
  });
  const tls = tlsOf(own.issue("valid"));
  const foreign = tlsOf(other.issue("foreign"));

  test("both members log the cause when their cluster tokens differ", () =>
    connect(
      { logs: /--initial-cluster-token/ },
      { clusterId: 2n, logs: /127\.0\.0\.1 .*--initial-cluster-token/ },
    ));

  test("both members log the cause when a certificate lacks the required SAN", () => {
    const misnamed = tlsOf(own.issue("misnamed", { extensions: "subjectAltName=IP:127.0.0.9" }));
    return connect(
      { tls, logs: /must list the host/ },
      { tls: misnamed, logs: /add the host as a/ },
    );
  });

  test("both members log the cause when the dialling member has the wrong CA", () =>
    connect(
      { tls: foreign, logs: /peer does not trust this member's CA/ },
      { tls, logs: /not in this member's trusted CA file/ },
    ));

  test("both members log the cause when the listening member has the wrong CA", () =>
    connect(
      { tls, logs: /does not trust the peer's CA/ },
      { tls: foreign, logs: /rejected this member's certificate/ },
    ));

  test("both members log the cause when a certificate is valid only for servers", () => {
    const serverOnly = tlsOf(own.issue("server", { extensions: "extendedKeyUsage=serverAuth" }));
    return connect(
      { tls: serverOnly, logs: /only valid for servers/ },
      { tls, logs: /must include clientAuth/ },
    );
  });

  test("both members log the cause when an http URL points to a TLS port", () =>
    connect({ logs: /must start with https/ }, { tls, logs: /this port requires TLS/ }));

  test("both members log the cause when an https URL points to a port without TLS", () =>
    connect({ tls, logs: /port does not use it/ }, { logs: /use https in --listen-peer-urls/ }));
});
