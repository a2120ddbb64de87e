// Crosses every restriction on certificates with every way to a member, and compares with etcd.
// entryPoints.test.ts fails if the source gains a way that this table lacks.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { CertificatePair } from "../../../../src/net/certificateFiles.ts";
import { findEtcdRelease } from "../../../support/servers/etcd.ts";
import { type Member, startParts, startProcess } from "./members.ts";
import { call } from "./remoteEnds.ts";
import { overTime, type Row, tables } from "./rows.ts";
import { type Way, ways } from "./ways.ts";

const etcd = findEtcdRelease("3.7");
const dayMs = 86_400_000;
const directWays = Object.entries(ways).filter(([, { isTunnel }]) => !isTunnel);
const tunnelWays = Object.entries(ways).filter(([, { isTunnel }]) => isTunnel);

async function assertVerdicts(
  t: TestContext,
  member: Member,
  columns: readonly (readonly [string, Way])[],
  rows: readonly Row[],
): Promise<void> {
  const pairs = rows.map(({ pair }) => pair);
  const wrong: string[] = [];
  for (const [way, { role, attempt }] of columns) {
    const verdicts = await attempt(t, member, pairs);
    for (const [at, { name, roles }] of rows.entries()) {
      if (verdicts[at] === roles.includes(role)) continue;
      wrong.push(`${way}: ${verdicts[at] ? "accepts" : "rejects"} ${name}`);
    }
  }
  assert.deepEqual(wrong, []);
}

for (const { name, settings, rows } of tables) {
  test(`${name}: a member`, async (t) => {
    await assertVerdicts(t, await startProcess(t, settings), directWays, rows);
  });

  test(`${name}: tunnels`, async (t) => {
    await assertVerdicts(t, await startParts(t, settings), tunnelWays, rows);
  });

  test(`${name}: etcd`, { skip: etcd.skip }, async (t) => {
    const etcdRows = rows.map((row) => ({ ...row, roles: row.rolesInEtcd ?? row.roles }));
    await assertVerdicts(
      t,
      await startProcess(t, settings, etcd.binary?.path),
      directWays,
      etcdRows,
    );
  });
}

/** OpenSSL keeps the real time, at which every certificate of `overTime` is valid. */
function mockDays(t: TestContext): (days: number) => void {
  const nowMs = Date.now();
  t.mock.timers.enable({ apis: ["Date"], now: nowMs });
  return (days) => t.mock.timers.setTime(nowMs + days * dayMs);
}

test("a trusted CA counts only while it is valid, without a restart", async (t) => {
  const setDay = mockDays(t);
  setDay(-3);
  const member = await startParts(t, overTime.settings);
  const both = ["client", "server"] as const;

  for (const day of [-3, 0, 3, 0]) {
    setDay(day);
    await assertVerdicts(t, member, Object.entries(ways), [
      { name: `the old CA on day ${day}`, pair: overTime.caEndsOnDay2, roles: day < 2 ? both : [] },
      {
        name: `the new CA on day ${day}`,
        pair: overTime.caBegan2DaysAgo,
        roles: day > -2 ? both : [],
      },
    ]);
  }
});

/** @returns a check of whether the member still accepts a new session when it is resumed. */
async function openSession(url: string, pair: CertificatePair): Promise<() => Promise<boolean>> {
  const { session } = await call(url, pair);
  const resumes = async (): Promise<boolean> => {
    const { isAccepted, isResumed } = await call(url, pair, { session });
    return isAccepted && isResumed;
  };
  assert.equal(await resumes(), true);
  return resumes;
}

for (const port of ["clientUrl", "peerUrl"] as const) {
  test(`${port}: a session ends with its certificate or its trusted CA`, async (t) => {
    const setDay = mockDays(t);
    const { [port]: url } = await startParts(t, overTime.settings);
    const lasting = await openSession(url, overTime.lasting);
    const ownDates = await openSession(url, overTime.endsOnDay1);
    const trustedCa = await openSession(url, overTime.caEndsOnDay2);

    setDay(1.5);
    assert.equal(await ownDates(), false);
    assert.equal(await lasting(), true);

    setDay(3);
    assert.equal(await trustedCa(), false);
  });

  test(`${port}: a session ends with a presented CA`, async (t) => {
    const setDay = mockDays(t);
    setDay(3);
    const { [port]: url } = await startParts(t, overTime.settings);
    const presentedCa = await openSession(url, overTime.presentedCaEndsOnDay4);

    setDay(5);
    assert.equal(await presentedCa(), false);
    await openSession(url, overTime.lasting);
  });
}
