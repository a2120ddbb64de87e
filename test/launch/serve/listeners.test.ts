// Server settings for listeners and TLS.
import assert from "node:assert/strict";
import { test } from "node:test";
import { config, rejection } from "./given.ts";

const texts = (urls: readonly { readonly text: string }[]): readonly string[] =>
  urls.map(({ text }) => text);

test("client listeners support several addresses, TLS, separate HTTP URLs and Unix sockets", () => {
  const certificate = ["--cert-file", "c", "--key-file", "k"];
  const advertise = ["--advertise-client-urls", "https://a:1"];

  const found = config({
    args: [
      ...certificate,
      ...advertise,
      "--listen-client-urls",
      "https://a:1,http://b:2,unix:///s",
      "--trusted-ca-file",
      "ca",
      "--client-cert-auth",
      "--client-crl-file",
      "r",
      "--listen-client-http-urls",
      "https://a:3",
      "--tls-min-version",
      "TLS1.3",
      "--listen-metrics-urls",
      "http://a:4",
      "--client-cert-allowed-hostname",
      "h",
      "--cors",
      "http://p",
      "--host-whitelist",
      "h1,h2",
    ],
  });

  assert.deepEqual(found.clients.listen, { host: "a", port: 1 });
  assert.deepEqual(found.clients.listeners, {
    tls: {
      certFile: "c",
      keyFile: "k",
      clientCertAuth: true,
      trustedCaFile: "ca",
      crlFile: "r",
      allowedHostname: "h",
      minVersion: "TLSv1.3",
    },
    main: { secure: true, serves: "grpc" },
    more: [
      { at: { host: "b", port: 2 }, secure: false, serves: "grpc" },
      { at: { host: "localhost", port: 0, path: "/s" }, secure: false, serves: "grpc" },
      { at: { host: "a", port: 3 }, secure: true, serves: "http" },
      { at: { host: "a", port: 4 }, secure: false, serves: "metrics" },
    ],
    cors: ["http://p"],
    hostWhitelist: ["h1", "h2"],
  });
  assert.equal(found.warnings.length, 2, "two client addresses are plain beside a certificate");
});

test("a certificate combined with only plain HTTP URLs causes a warning", () => {
  const client = /^the scheme of client URL http:\/\/localhost:2379 is HTTP: /;
  const peer = /^the scheme of peer URL http:\/\/localhost:2380 is HTTP: /;
  const rows: readonly [args: readonly string[], url: RegExp, passedOver: RegExp][] = [
    [["--cert-file=c"], client, /: it is served without the certificate$/],
    [["--key-file=k"], client, /: it is served without the certificate$/],
    [["--auto-tls"], client, /: it is served without the certificate$/],
    [["--peer-cert-file=c", "--peer-key-file=k"], peer, /: it is served without --peer-cert-file$/],
  ];

  for (const [args, url, passedOver] of rows) {
    const found = config({ args });
    assert.equal(found.clients.listeners.tls, undefined, args.join(" "));
    assert.equal(found.warnings.length, 1, args.join(" "));
    assert.match(found.warnings.join(), url);
    assert.match(found.warnings.join(), passedOver);
  }
});

test("advertising a wildcard address causes a warning", () => {
  const url = (host: string): string => `http://${host}:2380`;
  for (const host of ["0.0.0.0", "[::]"]) {
    const peers = `--initial-advertise-peer-urls=${url(host)}`;
    const found = config({ args: [peers, `--initial-cluster=default=${url(host)}`] });
    assert.deepEqual(texts(found.advertisePeerUrls), [url(host)]);
    const warning = `other hosts cannot connect to ${url(host)}`;
    assert.deepEqual(found.warnings, [`--initial-advertise-peer-urls: ${warning}`]);

    const file = `listen-client-urls: ${url(host)}`;
    assert.deepEqual(config({ args: ["--config-file=f"], file }).warnings, [
      `--advertise-client-urls: ${warning}`,
    ]);
  }

  assert.deepEqual(
    config({ args: [`--initial-advertise-peer-urls=${url("[::1]")}`] }).warnings,
    [],
  );
});

test("flags set the client listener options and the slow request threshold", () => {
  const listeners = (...args: readonly string[]): unknown => {
    const { main, more, ...rest } = config({ args }).clients.listeners;
    return rest;
  };
  const never = { afterMs: Number.POSITIVE_INFINITY, responseMsMax: 0 };
  const rows: readonly (readonly [arg: string, want: object])[] = [
    ["--enable-grpc-gateway=false", { json: false }],
    ["--max-client-connections=50000", { connectionsMax: 50_000 }],
    ["--max-client-connections=10000", { connectionsMax: 10_000 }],
    ["--max-concurrent-streams=100", { streamsMax: 100 }],
    ["--grpc-keepalive-interval=10s", { keepAlive: { afterMs: 10_000, responseMsMax: 20_000 } }],
    ["--grpc-keepalive-interval=0", { keepAlive: never }],
    ["--grpc-keepalive-timeout=0s", { keepAlive: never }],
  ];

  for (const [arg, want] of rows) assert.deepEqual(listeners(arg), want, arg);

  assert.match(
    rejection({ args: ["--max-concurrent-streams=4294967296"] }).message,
    /from 0 to 4294967295$/,
  );

  const slow = ["--experimental-warning-apply-duration=1s", "--warning-unary-request-duration=2s"];
  assert.deepEqual(config({ args: slow }).settings.slowMs, { apply: 1_000, request: 2_000 });
  assert.equal(config({ args: ["--debug"] }).settings.logLevel, "debug");
});

test("peer TLS is configured by flags or by a file", () => {
  const https = ["--listen-peer-urls=https://127.0.0.1:1,http://127.0.0.1:2"];
  const pair = ["--peer-cert-file=c", "--peer-key-file=k"];

  const rules = ["--peer-client-cert-auth", "--peer-trusted-ca-file=a"];
  const found = config({ args: [...https, ...pair, ...rules] });
  assert.deepEqual(found.peerTls, {
    certFile: "c",
    keyFile: "k",
    trustedCaFile: "a",
    clientCertAuth: true,
  });
  assert.deepEqual(
    found.listenPeers.map(({ isTls }) => isTls),
    [true, false],
  );

  assert.deepEqual(config({ args: [...https, "--peer-auto-tls"] }).peerTls, { auto: true });
  const long = [...https, "--peer-auto-tls", "--self-signed-cert-validity=10"];
  assert.deepEqual(config({ args: long }).peerTls, { auto: true, validYears: 10 });
  assert.deepEqual(config({ args: [...pair, "--peer-auto-tls"] }).peerTls, {
    certFile: "c",
    keyFile: "k",
  });

  assert.equal(config({}).peerTls, undefined);

  const file = `listen-peer-urls: https://127.0.0.1:1
peer-transport-security: {cert-file: c, key-file: k, trusted-ca-file: a}`;
  assert.deepEqual(config({ args: ["--config-file=f"], file }).peerTls, {
    certFile: "c",
    keyFile: "k",
    trustedCaFile: "a",
  });

  assert.match(rejection({ args: https }).message, /KeyFile and CertFile are not presented$/);
  assert.match(
    rejection({ args: ["--peer-cert-allowed-cn=a", "--peer-cert-allowed-hostname=b"] }).message,
    /^AllowedCN and AllowedHostname are mutually exclusive/,
  );
});

test("TLS versions and cipher suites apply to both clients and peers", () => {
  const name = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384";
  const files = { certFile: "c", keyFile: "k" };
  const limits = { cipherSuites: [name], maxVersion: "TLSv1.2" };

  const found = config({
    args: [
      "--listen-client-urls=https://a:1",
      "--advertise-client-urls=https://a:1",
      "--cert-file=c",
      "--key-file=k",
      "--peer-cert-file=c",
      "--peer-key-file=k",
      `--cipher-suites=${name}`,
      "--tls-max-version=TLS1.2",
    ],
  });

  assert.deepEqual(found.clients.listeners.tls, { ...files, clientCertAuth: false, ...limits });
  assert.deepEqual(found.peerTls, { ...files, ...limits });
});
