// Validity of JWTs and simple tokens, on an injected clock.
import assert from "node:assert/strict";
import { constants, generateKeyPairSync, type KeyObject, sign, verify } from "node:crypto";
import { test } from "node:test";
import { JwtTokens } from "../../../src/api/auth/jwtTokens.ts";
import { SimpleTokens } from "../../../src/api/auth/simpleTokens.ts";
import type { Tokens } from "../../../src/api/auth/tokens.ts";
import { errAuthUnsigned, errNoLeader } from "../../../src/base/errors.ts";
import { type JwtMethod, jwtMethods } from "../../../src/base/jwtMethods.ts";
import { Malformed } from "../../../src/protocol/proto/reader.ts";
import type { Outcome } from "../../../src/state/apply/outcome.ts";
import { decodeAuthChange } from "../../../src/state/auth/changes.ts";
import { FakeMember } from "../fakeMember.ts";

const rsa = generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey;
const pem = (key: KeyObject): Buffer => Buffer.from(key.export({ type: "pkcs8", format: "pem" }));
const claims = { username: "root", revision: 3 };
const root = { user: "root", authRevision: 3 };

function keyFor(method: JwtMethod): Buffer {
  if (method === "EdDSA") return pem(generateKeyPairSync("ed25519").privateKey);
  if (!method.startsWith("ES")) return pem(rsa);
  const namedCurve = `P-${method.slice(2).replace("512", "521")}`;
  return pem(generateKeyPairSync("ec", { namedCurve }).privateKey);
}

const jwtTokens = (method: JwtMethod, nowMs = () => 0): JwtTokens =>
  new JwtTokens({ method, privateKey: keyFor(method), ttlSec: 60, nowMs });

function issue(tokens: Tokens): string {
  const issued: string[] = [];
  tokens.issue("root", 3, { onToken: (token) => issued.push(token), onRejected: assert.fail });
  return issued.join();
}

function external(payload: object, alg = "RS256", options = {}): string {
  const text = [{ alg }, payload]
    .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
    .join(".");
  return `${text}.${sign("sha256", Buffer.from(text), { key: rsa, ...options }).toString("base64url")}`;
}

test("each signing method accepts its own tokens and rejects altered ones", () => {
  for (const method of jwtMethods) {
    const tokens = jwtTokens(method);
    const token = issue(tokens);

    assert.deepEqual(tokens.lookUpCaller(token), root, method);

    const [header, payload, signature] = token.split(".");
    const altered = `${header}.${external(claims).split(".")[1]}.${signature}`;
    for (const bad of [
      altered,
      `${header}.${payload}.`,
      `${header}.${payload}.AA`,
      external(claims, "none"),
      "..",
      "",
    ]) {
      assert.equal(tokens.lookUpCaller(bad), undefined, `${method} ${bad}`);
    }
  }
});

test("nbf and exp are optional, and apply to cached tokens", () => {
  let nowMs = 0;
  const tokens = jwtTokens("RS256", () => nowMs);
  const token = external({ ...claims, nbf: 10, exp: 20 });

  const results = [9_999, 10_000, 19_999, 20_000].map((ms) => {
    nowMs = ms;
    return tokens.lookUpCaller(token);
  });

  assert.deepEqual(results, [undefined, root, root, undefined]);
  assert.deepEqual(tokens.lookUpCaller(external(claims)), root);
});

test("malformed claims are rejected, and a huge revision is limited to fit the log", () => {
  const tokens = jwtTokens("RS256");

  for (const bad of [
    { exp: "9" },
    { nbf: "0" },
    { username: "" },
    { username: 1 },
    { revision: -1 },
    { revision: "3" },
    { revision: undefined },
    { padding: "x".repeat(4_096) },
  ]) {
    assert.equal(tokens.lookUpCaller(external({ ...claims, ...bad })), undefined);
  }

  assert.deepEqual(tokens.lookUpCaller(external({ ...claims, revision: 2 ** 63 })), {
    ...root,
    authRevision: 2 ** 48 - 1,
  });
});

test("PS256 signs with the salt length of RFC 7518, and accepts that of release 0.2.0", () => {
  const tokens = jwtTokens("PS256");
  const padding = constants.RSA_PKCS1_PSS_PADDING;
  const [header, payload, signature = ""] = issue(tokens).split(".");

  assert.ok(
    verify(
      "sha256",
      Buffer.from(`${header}.${payload}`),
      { key: rsa, padding, saltLength: 32 },
      Buffer.from(signature, "base64url"),
    ),
  );

  const saltLength = constants.RSA_PSS_SALTLEN_MAX_SIGN;
  assert.deepEqual(tokens.lookUpCaller(external(claims, "PS256", { padding, saltLength })), root);
});

test("an ES method rejects a key on another curve", () => {
  for (const namedCurve of ["P-384", "secp256k1"]) {
    const privateKey = pem(generateKeyPairSync("ec", { namedCurve }).privateKey);
    assert.throws(
      () => new JwtTokens({ method: "ES256", privateKey, ttlSec: 60 }),
      /ES256 requires a key on the curve prime256v1, got secp/,
    );
  }
});

/** A member with authentication that applies each change at once. */
function applyingMember(): FakeMember {
  const member = new FakeMember();
  const request = { name: "root", password: "", passwordHash: "", hasNoPassword: false };
  member.auth.apply({ kind: "userAdd", request }, () => {});
  member.auth.apply({ kind: "userGrant", name: "root", role: "root" }, () => {});
  member.auth.apply({ kind: "enable" }, () => {});

  member.propose = (_kind, body, completion) => {
    const change = decodeAuthChange(body);
    assert.ok(!(change instanceof Malformed));
    assert.ifError(member.auth.apply(change, () => {}));
    completion.onOutcome({ kind: "auth", index: 1 } as Outcome);
  };
  return member;
}

test("a simple token stays valid for a full TTL after each use", () => {
  let nowMs = 0;
  const tokens = new SimpleTokens(applyingMember(), { ttlSec: 100, nowMs: () => nowMs });
  const token = issue(tokens);

  const isValidAfter = (idleSec: number): boolean => {
    nowMs += idleSec * 1000;
    return tokens.lookUpCaller(token) !== undefined;
  };

  for (const idleSec of [45, 99, 5, 99]) assert.equal(isValidAfter(idleSec), true, `${idleSec} s`);
  assert.equal(isValidAfter(111), false);
});

test("a simple token has one renewal at a time, and none while a full TTL remains", () => {
  const member = applyingMember();
  let nowMs = 0;
  const tokens = new SimpleTokens(member, { ttlSec: 100, nowMs: () => nowMs });
  const token = issue(tokens);
  assert.notEqual(issue(tokens), token);

  member.propose = FakeMember.prototype.propose;
  const renewalsAt = (second: number): number => {
    nowMs = second * 1_000;
    assert.ok(tokens.lookUpCaller(token));
    return member.proposed.length;
  };

  assert.deepEqual([9, 11, 12].map(renewalsAt), [0, 1, 1]);

  member.proposed[0]?.completion.onRejected(errNoLeader);
  assert.equal(renewalsAt(13), 2);
});

test("an unknown simple token is invalid only once the member has applied its log entry", () => {
  const member = new FakeMember();
  const tokens = new SimpleTokens(member);
  const { applied } = member.status();

  const results = [applied, applied + 1].map((index) =>
    tokens.lookUpCaller(`${"a".repeat(16)}.${index}`),
  );

  assert.deepEqual(results, [undefined, "later"]);
});

test("unusable JWT keys are rejected at startup, and a public key alone only verifies", () => {
  for (const [options, error] of [
    [{ method: "HS256" }, /non-empty secret/],
    [{ method: "RS256" }, /requires pub-key or priv-key/],
    [{ method: "ES256", privateKey: pem(rsa) }, /key of type ec/],
    [
      { method: "ES256", privateKey: keyFor("ES256"), publicKey: keyFor("ES256") },
      /does not match/,
    ],
  ] as const) {
    assert.throws(() => new JwtTokens({ ...options, ttlSec: 60 }), error);
  }

  const tokens = new JwtTokens({ method: "RS256", publicKey: pem(rsa), ttlSec: 60 });
  assert.throws(() => issue(tokens), errAuthUnsigned);
  assert.deepEqual(tokens.lookUpCaller(external(claims)), root);
  assert.equal(tokens.lookUpCaller(issue(jwtTokens("RS512"))), undefined);
});
