// A certificate date error shows the certificate's validity and the local time, at both ends.
import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { createServer } from "node:tls";
import { issueCertificate, yearMs } from "../../../src/pki/issue.ts";
import { certificateError } from "../../../src/server/tls/certificatePolicy.ts";
import { send } from "../../../src/setup/request.ts";

test("both ends report the dates of an expired certificate and their own time", async (t) => {
  const issuer = issueCertificate({ commonName: "CA", isCa: true, validMs: yearMs });
  const expired = issueCertificate({ issuer, nowMs: Date.UTC(2020, 0, 2), validMs: 60_000 });
  const dates = /valid from 2020-01-01T00:00Z to 2020-01-02T00:01Z, and this host's time is 2/;

  const ca = issuer.cert;
  const server = createServer({ ...expired, ca, requestCert: true, rejectUnauthorized: false });
  t.after(() => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const reason = new Promise<string | undefined>((resolve) => {
    server.on("secureConnection", (socket) => {
      resolve(
        certificateError(socket, { issuers: [], revocationFault: () => undefined }, {})?.reason,
      );
      socket.destroy();
    });
  });

  await assert.rejects(send({ url, ...expired, rejectUnauthorized: false }, "ca"));
  assert.match((await reason) ?? "", dates);

  await assert.rejects(send({ url, ca }, "ca"), dates);
});
