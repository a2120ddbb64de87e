// Which host names and pages may use the gateway, the dashboard and a browser's certificate.
import assert from "node:assert/strict";
import { PassThrough } from "node:stream";
import { test } from "node:test";
import {
  corsFields,
  disallowedHost,
  hasDisallowedOrigin,
  isOriginAllowed,
  toOrigin,
} from "../../../src/server/http/access.ts";
import type { HttpRequest } from "../../../src/server/http/exchange.ts";
import { SiteRules } from "../../../src/server/inspect/siteRules.ts";
import { certificateUsers, webSocketUser } from "../../../src/server/tls/clientCertificate.ts";

const requestOf = (headers: Record<string, string>, more: Partial<HttpRequest> = {}): HttpRequest =>
  ({ header: (name: string) => headers[name], isSecure: false, ...more }) as HttpRequest;

test("without TLS, the gateway serves only listed host names", () => {
  for (const { hostWhitelist, host, rejected } of [
    { hostWhitelist: [], host: "b", rejected: undefined },
    { hostWhitelist: ["a", "*"], host: "b", rejected: undefined },
    { hostWhitelist: ["a"], host: "a:2379", rejected: undefined },
    { hostWhitelist: ["::1"], host: "[::1]:2379", rejected: undefined },
    { hostWhitelist: ["a"], host: "b.a:2379", rejected: "b.a" },
    { hostWhitelist: ["a"], host: "", rejected: "" },
  ] as const) {
    const access = { cors: [], hostWhitelist };
    assert.equal(disallowedHost(requestOf({ host }), access), rejected);
    assert.equal(disallowedHost(requestOf({ host }, { isSecure: true }), access), undefined);
  }
});

test("another page may use a certificate only if its origin is listed by name", () => {
  const headers = { host: "own", origin: "https://page" };

  for (const { cors, allowed } of [
    { cors: [], allowed: undefined },
    { cors: ["*"], allowed: "*" },
    { cors: ["https://page"], allowed: "https://page" },
    { cors: ["https://other"], allowed: undefined },
  ] as const) {
    const access = { cors, hostWhitelist: [] };
    assert.equal(
      new Map(corsFields(requestOf(headers), access)).get("Access-Control-Allow-Origin"),
      allowed,
    );
    assert.equal(hasDisallowedOrigin(requestOf(headers), access), false);
    assert.equal(
      hasDisallowedOrigin(requestOf(headers, { hasCertificate: true }), access),
      allowed !== headers.origin,
    );
    assert.equal(
      hasDisallowedOrigin(
        requestOf({ ...headers, host: "page" }, { hasCertificate: true }),
        access,
      ),
      false,
    );
  }
});

test("only listed pages and the member's own may call, also behind a proxy", () => {
  const rules = { cors: ["https://listed"], hostWhitelist: ["member"] };
  const origin = "https://site";

  for (const [headers, isRejected] of [
    [{}, false],
    [{ origin: "https://listed" }, false],
    [{ origin: "http://member:2379" }, false],
    [{ origin, host: "site:443" }, false],
    [{ origin, "sec-fetch-site": "same-origin" }, false],
    [{ origin, "x-forwarded-host": "site, inner" }, false],
    [{ origin, forwarded: 'for=a;host="site";proto=https, host=inner' }, false],
    [{ origin }, true],
    [{ origin: "null" }, true],
    [{ origin: "http://member:8080", "sec-fetch-site": "same-site" }, true],
    [{ origin, "x-forwarded-for": "10.0.0.1", "x-forwarded-host": "proxy" }, true],
    [{ origin, forwarded: "host=proxy, for=a;host=site" }, true],
  ] as const) {
    const request = requestOf({ host: "member:2379", ...headers });
    assert.equal(isOriginAllowed(request, rules), !isRejected, JSON.stringify(headers));
    assert.equal(isOriginAllowed(request, { ...rules, cors: ["*"] }), true);
  }
});

test("without TLS, the member's own origin needs a name that cannot be rebound", () => {
  const clientUrls = (): string[] => ["http://advertised:1", "unix://a b"];
  const rules = { cors: [], hostWhitelist: ["*", "listed"], clientUrls };
  const own = ["127.0.0.1:9", "[::1]:9", "localhost:9", "app.localhost", "listed", "advertised:9"];
  const others = ["rebound:9", "localhost.example:9", "notlocalhost:9", "127.0.0.1.example:9"];

  for (const host of [...own, ...others]) {
    const origin = `http://${host}`;
    for (const headers of [
      { host },
      { host, "sec-fetch-site": "same-origin" },
      { host: "10.0.0.1", "x-forwarded-host": host },
    ]) {
      const request = requestOf({ origin, ...headers });
      assert.equal(isOriginAllowed(request, rules), own.includes(host), JSON.stringify(headers));
    }
    assert.ok(isOriginAllowed(requestOf({ origin, host }, { isSecure: true }), rules));
  }
});

test("a library may send the server's address in a form that no browser uses", () => {
  const rules = { cors: [], hostWhitelist: [] };
  for (const origin of ["ws://any:2379", "any:2379"]) {
    assert.ok(isOriginAllowed(requestOf({ origin, host: "any:2379" }), rules), origin);
    assert.ok(!isOriginAllowed(requestOf({ origin, host: "other:2379" }), rules), origin);
  }
});

test("a WebSocket has its certificate's user, unless it comes from another page or a proxy", () => {
  const socket = new PassThrough();
  certificateUsers.set(socket, "ann");
  const userWith = (headers: object): unknown =>
    webSocketUser({ socket, headers: { host: "own", ...headers } } as never);

  assert.equal(userWith({}), "ann");
  assert.equal(userWith({ origin: "https://own" }), "ann");
  for (const name of ["origin", "forwarded", "x-forwarded-for", "x-real-ip", "via"]) {
    assert.equal(userWith({ [name]: "http://own" }), undefined, name);
  }
});

test("the dashboard accepts only names that cannot be rebound, and only the members' pages", () => {
  const clientUrls = (): string[] => ["http://m1:1", "http://m2:2", "http://a;b:3"];
  const rules = new SiteRules({ clientUrls, hostWhitelist: ["*", "listed"], addsMembers: false });
  const known = ["localhost:2379", "127.0.0.1", "[::1]:2379", "listed", "m2:9"];
  const hosts = [
    ...known,
    "other",
    "a;b",
    "a@localhost",
    "localhost/a",
    "localhost:99999",
    undefined,
  ];

  assert.deepEqual(
    hosts.filter((host) => rules.resolveSite(host, false)),
    known,
  );
  assert.deepEqual(
    hosts.filter((host) => rules.resolveSite(host, true)),
    [...known, "other"],
  );

  const site = new URL("http://listed:5");
  const own = [undefined, "http://listed:5", "https://listed:5", "http://m2:2"];
  assert.deepEqual(
    [...own, "null", "http://listed:6", "http://m2:1"].filter((origin) =>
      rules.admits(requestOf({ host: site.host, ...(origin && { origin }) })),
    ),
    own,
  );

  assert.match(
    `${rules.fields(site)}`,
    /connect-src 'self' ws:\/\/m1:1 ws:\/\/m2:2;.*frame-ancestors 'none'/,
  );
});

test("a listed page stands for the origin that browsers send", () => {
  for (const [listed, origin] of [
    ["http://localhost:5173/", "http://localhost:5173"],
    ["HTTPS://App.example:443/admin", "https://app.example"],
    ["http://[::1]:443", "http://[::1]:443"],
    ["chrome-extension://abc/", "chrome-extension://abc"],
    ["localhost:5173", "localhost:5173"],
    ["file:///page.html", "file:///page.html"],
    ["*", "*"],
  ] as const) {
    assert.equal(toOrigin(listed), origin);
  }
});
