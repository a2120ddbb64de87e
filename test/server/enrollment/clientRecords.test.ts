// The records of renewed certificates, and the warning before a certificate expires.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../../../src/base/prng.ts";
import { expiringClients } from "../../../src/server/enrollment/expiringClients.ts";
import { TrustIndex } from "../../../src/server/enrollment/trustIndex.ts";
import {
  type CertificateRecord,
  emptyTrust,
  familyRecordsMax,
  mergeTrust,
  Phase,
  type Rotation,
  type TrustState,
} from "../../../src/server/enrollment/trustState.ts";

const dayMs = 86_400_000;
const familyId = (family: number): string => `${family}`.padStart(20, "0");

interface RecordFields {
  readonly family: number;
  /** Days until the certificate expires. */
  readonly days: number;
  readonly lifetimeDays?: number;
  readonly origins?: readonly string[];
}

function record(fields: RecordFields): CertificateRecord {
  const { family, days, lifetimeDays = 365, origins = [] } = fields;
  const serial = `${familyId(family)}${days}`;
  const terms = {
    lifetimeMs: lifetimeDays * dayMs,
    isRenewable: true,
    origins,
    fingerprint: serial,
    isRemote: false,
  };
  return { serial, name: "app", expiresMs: days * dayMs, generation: 1, revoked: false, terms };
}

test("a revocation reaches renewals and issued certificates in any merge order", () => {
  const forgotten = {
    serial: `${familyId(1)}0`,
    name: "",
    expiresMs: 0,
    generation: 1,
    revoked: true,
  };
  const records = [
    forgotten,
    record({ family: 1, days: 5 }),
    record({ family: 2, days: 5, origins: [familyId(1)] }),
    record({ family: 3, days: 5 }),
  ];

  for (const order of [records, records.toReversed()]) {
    const merged = order.reduce(
      (state, one) => mergeTrust(state, { certificates: [one] }, 0),
      emptyTrust,
    );
    assert.deepEqual(
      merged.certificates.map(({ revoked }) => revoked),
      [true, true, true, false],
    );
  }
});

test("the record of an earlier release gains its terms, with equal JSON in any order", () => {
  const { terms, ...released } = record({ family: 1, days: 5 });
  const records = [
    released,
    record({ family: 1, days: 5 }),
    { ...released, terms: terms && { ...terms, isRemote: true } },
  ];

  for (const certificates of [records, records.toReversed()]) {
    const merged = mergeTrust(emptyTrust, { certificates }, 0);
    assert.equal(JSON.stringify(merged.certificates), JSON.stringify(records.slice(2)));
  }
});

test("the renewals of one certificate are limited, and are removed when they expire", () => {
  const certificates = Array.from({ length: 2 * familyRecordsMax }, (_, at) =>
    record({ family: 1, days: at + 1 }),
  );
  const countAt = (days: number): number =>
    mergeTrust(emptyTrust, { certificates }, days * dayMs).certificates.length;

  assert.equal(countAt(0), familyRecordsMax);
  assert.equal(countAt(2 * familyRecordsMax), 1);
});

test("a user is reported only if its newest certificate has a long lifetime and expires soon", () => {
  const isReported = (
    certificates: readonly CertificateRecord[],
    { isEnabled = false } = {},
  ): boolean =>
    expiringClients({ certificates, names: [] }, { isEnabled, users: new Map() }, 0).length > 0;

  for (const { certificates, expected } of [
    { certificates: [record({ family: 1, days: 29 })], expected: true },
    { certificates: [{ ...record({ family: 1, days: 29 }), terms: undefined }], expected: true },
    { certificates: [record({ family: 1, days: 31 })], expected: false },
    {
      certificates: [record({ family: 1, days: 2 }), record({ family: 2, days: 300 })],
      expected: false,
    },
    {
      certificates: [
        record({ family: 1, days: 2 }),
        { ...record({ family: 2, days: 300 }), revoked: true },
      ],
      expected: true,
    },
    { certificates: [{ ...record({ family: 1, days: 2 }), revoked: true }], expected: false },
    { certificates: [record({ family: 1, days: 1, lifetimeDays: 7 })], expected: false },
    { certificates: [record({ family: 1, days: 10, lifetimeDays: 30 })], expected: false },
    { certificates: [record({ family: 1, days: 7, lifetimeDays: 30 })], expected: true },
  ] as const) {
    assert.equal(isReported(certificates), expected, JSON.stringify(certificates));
  }

  assert.equal(
    isReported([record({ family: 1, days: 2 })], { isEnabled: true }),
    false,
    "its user was deleted",
  );
});

test("a user is reported with the end of an overlap that would lock one of its holders out", () => {
  const rotation = { generation: 2, phase: Phase.overlap, overlapEndsMs: 2 * dayMs } as Rotation;
  const auth = { isEnabled: false, users: new Map() };
  const fromNewCa = (family: number): CertificateRecord => ({
    ...record({ family, days: 365 }),
    generation: 2,
  });

  for (const { certificates, days } of [
    { certificates: [record({ family: 1, days: 300 })], days: 2 },
    { certificates: [record({ family: 1, days: 5, lifetimeDays: 7 })], days: 2 },
    { certificates: [record({ family: 1, days: 1 })], days: 1 },
    { certificates: [record({ family: 1, days: 1, lifetimeDays: 7 })], days: undefined },
    { certificates: [{ ...record({ family: 1, days: 300 }), revoked: true }], days: undefined },
    { certificates: [record({ family: 1, days: 300 }), fromNewCa(1)], days: undefined },
    {
      certificates: [
        record({ family: 1, days: 300 }),
        fromNewCa(1),
        record({ family: 2, days: 300 }),
      ],
      days: 2,
    },
    { certificates: [record({ family: 1, days: 300 }), fromNewCa(2)], days: undefined },
  ] as const) {
    const [client] = expiringClients({ rotation, certificates, names: [] }, auth, 0);
    assert.equal(client?.expiresMs, days && days * dayMs, JSON.stringify(certificates));
  }
});

test("the index, and a copy made from its pages, equal the merge of the whole state", (t) => {
  const seed = Number(process.env.QUORLET_SEED ?? 1);
  t.diagnostic(`QUORLET_SEED=${seed}`);

  const random = new Prng(seed);
  const index = new TrustIndex(emptyTrust);
  const copy = new TrustIndex(emptyTrust);
  let expected: TrustState = emptyTrust;
  let { to: cursor } = index.pageAfter(undefined);

  for (let step = 0; step < 500; step++) {
    const family = random.integer(60);
    const one = record({
      family,
      days: 1 + random.integer(9),
      origins: family < 50 ? [] : [familyId(family - 50)],
    });
    const change = {
      certificates: [{ ...one, revoked: random.integer(50) === 0 }],
      names:
        random.integer(50) === 0
          ? [{ name: "app", untilMs: random.integer(9), generation: 1 }]
          : [],
    };

    expected = mergeTrust(expected, change, 0);
    index.merge(change, 0);
    assert.deepEqual(index.whole.state, expected);

    if (random.integer(5) > 0) continue;
    const page = index.pageAfter(cursor);
    copy.merge(page.trust, 0);
    cursor = page.to;
    assert.equal(copy.whole.digest, index.whole.digest);
  }
});
