// Peer TLS with valid, missing, invalid and mismatched certificates.
import assert from "node:assert/strict";
import { copyFileSync, utimesSync } from "node:fs";
import { request } from "node:https";
import { type TestContext, test } from "node:test";
import { MemberId } from "../../../src/base/brand.ts";
import { type Log, silentLog } from "../../../src/base/ports.ts";
import { Prng } from "../../../src/base/prng.ts";
import { fetchMembers } from "../../../src/server/peers/fetchMembers.ts";
import { membersPath } from "../../../src/server/peers/handshake.ts";
import { listenForPeers } from "../../../src/server/peers/peerListener.ts";
import { SocketLink } from "../../../src/server/peers/socket.ts";
import { PeerTls, type PeerTlsSettings } from "../../../src/server/tls/peerTls.ts";
import { makeCertificate } from "../../../src/server/tls/selfSigned.ts";
import type { AutoTls } from "../../../src/server/tls/tlsAcceptor.ts";
import {
  CertificateFolder,
  hasOpenssl,
  type Issued,
  noOpensslReason,
} from "../../support/certificates.ts";
import { turnsUntil } from "../../support/turns.ts";

const skip = hasOpenssl() ? false : noOpensslReason;
const one = MemberId(1n);
const two = MemberId(2n);

interface Ends {
  readonly caller: PeerTlsSettings | AutoTls | undefined;
  readonly called: PeerTlsSettings | AutoTls;
}

interface Opened {
  readonly caller: SocketLink;
  readonly called: SocketLink;
  readonly url: string;
  /** The log lines of each end. */
  readonly messages: { readonly caller: string[]; readonly called: string[] };
}

function recordingLogger(lines: string[]): Log {
  const note = (message: string, fields: object = {}): void =>
    void lines.push([message, ...Object.values(fields)].join(" "));
  return { ...silentLog, info: note, warn: note, error: note };
}

/** Member 1 calls member 2. */
async function open(t: TestContext, { caller, called }: Ends): Promise<Opened> {
  const messages = { caller: [] as string[], called: [] as string[] };
  const link = (
    id: MemberId,
    settings: Ends["caller"],
    log: Log,
  ): [SocketLink, PeerTls | undefined] => {
    const tls = settings && new PeerTls(settings, log);
    const made = new SocketLink({
      self: { clusterId: 9n, id },
      random: new Prng(Number(id)),
      // Member 2 also dials, in vain: only what its TLS layer logs is of interest.
      log: id === one ? log : silentLog,
      limits: { redialMsMin: 1, redialMsMax: 4 },
      ...(tls && { tls }),
    });
    return [made, tls];
  };

  const [calling] = link(one, caller, recordingLogger(messages.caller));
  const [responding, tls] = link(two, called, recordingLogger(messages.called));
  const listener = await listenForPeers(
    {
      accept: (...upgrade) => responding.accept(...upgrade),
      members: () => "[]",
    },
    { host: "127.0.0.1", port: 0, ...(tls && { tls }) },
  );
  t.after(() => {
    calling.close();
    responding.close();
    return listener.close();
  });

  const url = `https://127.0.0.1:${listener.port}`;
  responding.setPeer(one, "https://127.0.0.1:1");
  calling.setPeer(two, url);
  return { caller: calling, called: responding, url, messages };
}

const files = ({ cert, key }: Issued): PeerTlsSettings => ({ certFile: cert, keyFile: key });

test("members with certificates from the same CA connect", { skip }, async (t) => {
  using folder = new CertificateFolder();
  const own = (name: string): PeerTlsSettings => ({
    ...files(folder.issue(name)),
    trustedCaFile: folder.ca.cert,
    clientCertAuth: true,
  });
  const { caller, called, url } = await open(t, { caller: own("one"), called: own("two") });
  await turnsUntil(() => caller.connected(two) && called.connected(one), "they meet");

  const got: Uint8Array[] = [];
  called.onFrame = (_from, frame) => got.push(frame);
  caller.send(two, Uint8Array.of(7));
  await turnsUntil(() => got.length === 1, "a frame arrives");
  assert.deepEqual([...(got[0] ?? [])], [7]);

  const requesting = new PeerTls(own("three"), silentLog);
  assert.equal(await fetchMembers(url, requesting), "[]", "whoever joins may ask");
  await assert.rejects(fetchMembers(url, undefined), "but not without a certificate");
});

test("bad peer: a missing or untrusted client certificate is rejected", { skip }, async (t) => {
  using folder = new CertificateFolder();
  using foreign = new CertificateFolder();
  const trustedCaFile = folder.ca.cert;
  const called = { ...files(folder.issue("two")), trustedCaFile };
  const gone = folder.issue("gone");
  const crlFile = folder.revoke(gone);
  const elsewhere = folder.issue("elsewhere", { extensions: "subjectAltName=IP:10.9.9.9" });
  const rows: readonly (Ends & { readonly reason: string; readonly listenerLog: RegExp })[] = [
    {
      reason: "none",
      caller: { trustedCaFile },
      called,
      listenerLog: /didn't provide a certificate/,
    },
    {
      reason: "another issuer's",
      called,
      listenerLog: /failed to verify client certificate: \w*SIGNATURE/,
      caller: { ...files(foreign.issue("one")), trustedCaFile },
    },
    {
      reason: "revoked",
      listenerLog: /certificate serial [0-9a-f]+ revoked/,
      caller: { ...files(gone), trustedCaFile },
      called: { ...called, crlFile },
    },
    {
      reason: "a client's, by its name",
      listenerLog: /client certificate authentication failed/,
      caller: { ...files(folder.issue("one")), trustedCaFile },
      called: { ...called, allowedCn: "member" },
    },
    {
      reason: "another host",
      listenerLog: /client certificate authentication failed/,
      caller: { ...files(folder.issue("one")), trustedCaFile },
      called: { ...called, allowedHostname: "member" },
    },
    {
      reason: "another member's, from where that one is not",
      listenerLog: /certificate is valid for 10\.9\.9\.9, not 127\.0\.0\.1/,
      caller: { ...files(elsewhere), trustedCaFile },
      called,
    },
  ];

  for (const { reason, listenerLog, ...ends } of rows) {
    const { caller, called: responding, messages } = await open(t, ends);

    await turnsUntil(() => messages.called.length > 0, reason);
    assert.match(messages.called[0] ?? "", listenerLog, reason);
    await turnsUntil(() => messages.caller.length > 0, reason);
    assert.equal(caller.connected(two), false, reason);
    assert.equal(responding.connected(one), false, reason);
    caller.close();
  }
});

test("an etcd never receives the status 403, on which it would stop", { skip }, async (t) => {
  using folder = new CertificateFolder();
  const trustedCaFile = folder.ca.cert;
  const elsewhere = folder.issue("one", { extensions: "subjectAltName=IP:10.9.9.9" });
  const called = { ...files(folder.issue("two")), trustedCaFile };
  const { url } = await open(t, { caller: undefined, called });
  const tls = new PeerTls({ ...files(elsewhere), trustedCaFile }, silentLog).callOptions();
  const outcomeWith = (headers: Record<string, string>): Promise<unknown> =>
    new Promise((resolve) => {
      request(`${url}/raft`, { ...tls, headers, agent: false }, (response) =>
        resolve(response.resume().statusCode),
      )
        .on("error", ({ message }) => resolve(message))
        .end();
    });

  assert.equal(await outcomeWith({}), 403);
  assert.equal(await outcomeWith({ "X-Etcd-Cluster-ID": "9" }), "socket hang up");
});

test("a peer with an allowed common name or host name is accepted", { skip }, async (t) => {
  using folder = new CertificateFolder();
  const trustedCaFile = folder.ca.cert;
  const issued = folder.issue("one", { extensions: "subjectAltName=IP:10.9.9.9,DNS:one" });
  const caller = { ...files(issued), trustedCaFile };

  for (const name of [{ allowedCn: "one" }, { allowedHostname: "one" }]) {
    const allowed = { ...name, skipAddressCheck: true };
    const called = { ...files(folder.issue("two")), trustedCaFile, ...allowed };
    const opened = await open(t, { caller, called });
    await turnsUntil(() => opened.called.connected(one), JSON.stringify(allowed));
  }
});

test("bad peer: a server with an untrusted certificate receives no frame", {
  skip,
}, async (t) => {
  using folder = new CertificateFolder();
  using foreign = new CertificateFolder();

  const { caller, messages } = await open(t, {
    caller: { trustedCaFile: folder.ca.cert },
    called: files(foreign.issue("two")),
  });

  await turnsUntil(() => messages.caller.length > 0, "it says why");
  assert.match(messages.caller[0] ?? "", /certificate/);
  assert.equal(caller.connected(two), false);
});

test("a separate client certificate is used for outgoing connections", { skip }, async (t) => {
  using folder = new CertificateFolder();
  const client = folder.issue("caller");
  const trustedCaFile = folder.ca.cert;

  const { called } = await open(t, {
    caller: {
      ...files(folder.issue("one")),
      trustedCaFile,
      clientCertFile: client.cert,
      clientKeyFile: client.key,
    },
    called: { ...files(folder.issue("two")), trustedCaFile, allowedCn: "caller" },
  });

  await turnsUntil(() => called.connected(one), "it is let in by that name");
});

test("a server without an allowed name is logged although its member has connected", {
  skip,
}, async (t) => {
  using folder = new CertificateFolder();
  const trustedCaFile = folder.ca.cert;
  const member = folder.issue("member");
  const lines: string[] = [];
  const start = async (id: MemberId, settings: PeerTlsSettings, log: Log) => {
    const tls = new PeerTls({ ...settings, trustedCaFile }, log);
    const link = new SocketLink({ self: { clusterId: 9n, id }, random: new Prng(1), log, tls });
    const { port, close } = await listenForPeers(link, { host: "127.0.0.1", port: 0, tls });
    t.after(() => {
      link.close();
      return close();
    });
    return { link, url: `https://127.0.0.1:${port}` };
  };

  const strict = await start(
    one,
    { ...files(member), allowedCn: "member" },
    recordingLogger(lines),
  );
  const separate = { clientCertFile: member.cert, clientKeyFile: member.key };
  const other = await start(two, { ...files(folder.issue("server")), ...separate }, silentLog);
  other.link.setPeer(one, strict.url);
  strict.link.setPeer(two, other.url);

  const warning = (): string | undefined =>
    lines.find((line) => /^a peer has connected/.test(line));
  await turnsUntil(() => warning() !== undefined, "the warning");
  assert.match(`${warning()}`, /names "member", but has "server".*--peer-cert-allowed-cn/);
  assert.equal(strict.link.connected(two), true);
});

test("automatic self-signed certificates encrypt traffic but are not verified", async (t) => {
  const auto = (): AutoTls => ({
    auto: true,
    own: makeCertificate(["127.0.0.1"], Date.now()),
  });
  const { caller, called } = await open(t, { caller: auto(), called: auto() });
  await turnsUntil(() => caller.connected(two) && called.connected(one), "they meet");
});

test("both peers reload their certificates when the files change", { skip }, async (t) => {
  using folder = new CertificateFolder();
  using later = new CertificateFolder();
  const paths = { cert: `${folder.path}/live.crt`, key: `${folder.path}/live.key` };
  const trusted = `${folder.path}/live-ca.crt`;
  let changes = 0;
  const put = (from: CertificateFolder): void => {
    const issued = from.issue(`live${changes++}`);
    copyFileSync(issued.cert, paths.cert);
    copyFileSync(issued.key, paths.key);
    copyFileSync(from.ca.cert, trusted);
    for (const path of [paths.cert, paths.key, trusted]) utimesSync(path, changes, changes);
  };

  put(folder);
  const settings = { ...files(paths), trustedCaFile: trusted };
  const { caller, called, url, messages } = await open(t, { caller: settings, called: settings });
  await turnsUntil(() => called.connected(one), "with the first");

  put(later);
  called.removePeer(one);
  called.setPeer(one, "https://127.0.0.1:1");

  await turnsUntil(() => messages.called.some((line) => /reloaded/.test(line)), "it is noticed");
  await turnsUntil(() => called.connected(one) && caller.connected(two), "with the second");
  assert.equal(await presentedBy(url), "live1");
});

test("a renewed certificate is presented on every address", { skip }, async (t) => {
  using folder = new CertificateFolder();
  const first = folder.issue("first");
  const second = folder.issue("second");
  const live = { cert: folder.file("live.crt"), key: folder.file("live.key") };
  const use = ({ cert, key }: Issued, count: number): void => {
    copyFileSync(cert, live.cert);
    copyFileSync(key, live.key);
    for (const path of [live.cert, live.key]) utimesSync(path, count, count);
  };

  use(first, 1);
  const tls = new PeerTls(files(live), silentLog);
  const link = { accept: () => assert.fail("nobody upgrades") };
  const urls: string[] = [];
  for (let i = 0; i < 2; i++) {
    const { port, close } = await listenForPeers(link, { host: "127.0.0.1", port: 0, tls });
    t.after(close);
    urls.push(`https://127.0.0.1:${port}`);
  }

  assert.deepEqual(await Promise.all(urls.map(presentedBy)), ["first", "first"]);

  use(second, 2);
  assert.deepEqual(await Promise.all(urls.map(presentedBy)), ["second", "second"]);
});

/** Common name of the certificate that is shown there. */
function presentedBy(url: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const asked = request(`${url}${membersPath}`, { rejectUnauthorized: false, agent: false });
    asked.on("socket", (socket) => {
      socket.on("secureConnect", () => {
        if ("getPeerCertificate" in socket && typeof socket.getPeerCertificate === "function") {
          resolve(socket.getPeerCertificate().subject.CN);
        }
        asked.destroy();
      });
    });
    asked.on("error", reject);
    asked.end();
  });
}
