// Leases with their keys and the time that the leader still gives them.

import { errorMessage } from "../../base/builtins.ts";
import { toLatin1 } from "../../base/bytes.ts";
import { errLeaseNotFound } from "../../base/errors.ts";
import { leaseIdText } from "../../base/text/leaseIdText.ts";
import { durationText } from "../../base/time/duration.ts";
import type { Client } from "../../client/client.ts";
import type { LeaseEntry } from "../../protocol/inspect/protocol.ts";
import { Button } from "../kit/inputs.tsx";
import { Card, Empty, KeyLink, Problem, ShowMore, Table } from "../kit/parts.tsx";
import { ask } from "../kit/question.tsx";
import { formatHref, useKeptState } from "../kit/route.ts";
import { refreshMs, useAction, useLoaded } from "../kit/tasks.ts";
import { gather } from "../live/inspect.ts";
import type { Session, ViewProps } from "../live/session.ts";
import { counted } from "../text/numbers.ts";

const listedAtOnce = 100;
const keysAtFirst = 20;
/** All keys of a lease are read to show more of them. The member rests for each of them. */
const restMsPerKey = 0.1;

interface TimedLease extends LeaseEntry {
  readonly leftSec: number;
}

interface LeaseList {
  readonly leases: readonly TimedLease[];
  readonly next: number | undefined;
  readonly pauseMs: number;
}

interface LeaseQuery {
  /** The ID of the only lease to list, in hexadecimal, or else "". */
  readonly subject: string;
  readonly from: number;
  /** How many keys are shown of each lease that the user has extended, by its ID. */
  readonly keyLimits: Readonly<Record<string, number>>;
}

export function LeasesView({ session, subject }: ViewProps) {
  const [from, setFrom] = useKeptState("from", 0);
  const [keyLimits, setKeyLimits] = useKeptState<LeaseQuery["keyLimits"]>("keys", {});
  const { value, problem, reload } = useLoaded(
    (signal) => readLeases(session, { subject, from, keyLimits }, signal),
    [session, subject, from],
    (list) => refreshMs + (list?.pauseMs ?? 0),
  );
  const action = useAction("Leases", subject || from);
  const { writable } = session;

  function showKeys({ id }: LeaseEntry, limit: number): void {
    setKeyLimits({ ...keyLimits, [id]: limit });
    void reload();
  }

  async function revoke(id: bigint): Promise<void> {
    if (!(await confirmRevocation(session.client, id))) return;

    try {
      await session.client.revokeLease(id);
    } catch (error) {
      // An earlier attempt may have taken effect.
      if (errorMessage(error) !== errLeaseNotFound.message) throw error;
    }
    void reload();
  }

  const columns = ["Lease", "Time left", "Keys"];
  if (!writable.isEmpty) columns.push("Action");

  const next = value?.next;
  const paging = (
    <>
      {subject !== "" && <a href={formatHref("leases", "")}>All leases</a>}
      {subject === "" && from > 0 && (
        <button type="button" onClick={() => setFrom(0)}>
          First
        </button>
      )}
      {next !== undefined && (
        <button type="button" onClick={() => setFrom(next)}>
          Next
        </button>
      )}
    </>
  );

  return (
    <Card title="Leases" class="leases" aside={paging}>
      <Problem text={problem} />
      <Problem text={action.problem} />
      {value?.leases.length === 0 ? (
        <Empty>
          {subject === "" ? "No leases to show." : `The lease ${subject} does not exist.`}
        </Empty>
      ) : (
        <Table columns={columns}>
          {value?.leases.map((lease) => (
            <tr key={lease.id}>
              <td>
                <code>{leaseIdText(BigInt(lease.id))}</code>
              </td>
              <td>
                <Countdown lease={lease} />
              </td>
              <td>
                <Keys lease={lease} onShow={(limit) => showKeys(lease, limit)} />
              </td>
              {!writable.isEmpty && (
                <td>
                  {lease.keys.every((key) => writable.has(key)) && (
                    <Button
                      class="danger"
                      onPress={() => action.run(() => revoke(BigInt(lease.id)))}
                    >
                      Revoke
                    </Button>
                  )}
                </td>
              )}
            </tr>
          ))}
        </Table>
      )}
    </Card>
  );
}

/**
 * A revocation cannot be conditional. The keys are therefore read again after the user's response,
 * and the question is repeated if it did not cover all of them.
 */
async function confirmRevocation(client: Client, id: bigint): Promise<boolean> {
  async function readKeys(): Promise<ReadonlySet<string>> {
    const { keys } = await client.timeToLive(id, { keys: true });
    return new Set(keys.map((key) => toLatin1(key)));
  }

  let keys = await readKeys();
  let preface = "";
  while (true) {
    const effect =
      keys.size === 0 ? "which has no keys" : `and delete its ${counted(keys.size, "key")}`;
    const text = `${preface}Revoke the lease ${leaseIdText(id)}, ${effect}?`;
    if (!(await ask({ text, verb: "revoke" }))) return false;

    const confirmed = keys;
    keys = await readKeys();
    if (keys.isSubsetOf(confirmed)) return true;
    preface = "Nothing was revoked, because keys were attached meanwhile. ";
  }
}

interface LeaseProps {
  readonly lease: TimedLease;
}

function Countdown({ lease: { leftSec, ttlSec } }: LeaseProps) {
  const share = Math.min(1, leftSec / ttlSec);
  return (
    <>
      {durationText(1_000 * leftSec)} <span class="muted">of {durationText(1_000 * ttlSec)}</span>
      <div class={`gauge ${share < 1 / 3 ? "warn" : "good"}`}>
        <i style={{ width: `${100 * share}%` }} />
      </div>
    </>
  );
}

function Keys({
  lease: { keys, keyCount },
  onShow,
}: LeaseProps & { readonly onShow: (limit: number) => void }) {
  return (
    <ul>
      {keys.map((key) => (
        <li key={key}>
          <KeyLink name={key} />
        </li>
      ))}
      <ShowMore shown={keys.length} total={keyCount} onShow={onShow} />
      {keyCount === 0 && <li class="muted">none</li>}
    </ul>
  );
}

async function readLeases(
  session: Session,
  { subject, from, keyLimits }: LeaseQuery,
  signal: AbortSignal,
): Promise<LeaseList> {
  let pauseMs = 0;

  async function readWithKeys(id: string): Promise<TimedLease> {
    const lease = await session.client.timeToLive(BigInt(id), { keys: true, signal });
    const keyCount = lease.keys.length;
    pauseMs += keyCount * restMsPerKey;

    const keys = lease.keys.map((key) => toLatin1(key)).sort();
    const shown = keys.slice(0, keyLimits[id] ?? keysAtFirst);
    return { id, ttlSec: lease.grantedTtl, leftSec: lease.ttl, keyCount, keys: shown };
  }

  async function complete(lease: LeaseEntry): Promise<TimedLease> {
    if (lease.id in keyLimits) return await readWithKeys(lease.id);
    const { ttl } = await session.client.timeToLive(BigInt(lease.id), { signal });
    return { ...lease, leftSec: ttl };
  }

  const exists = ({ leftSec }: TimedLease): boolean => leftSec >= 0;
  if (subject !== "") {
    const lease = await readWithKeys(`${parseLeaseId(subject)}`);
    return { leases: [lease].filter(exists), next: undefined, pauseMs };
  }

  const list = (from: number) => session.request("Leases", { from });
  const { items, next } = await gather(list, { from, signal, count: listedAtOnce });
  const leases = await Promise.all(items.map(complete));
  return { leases: leases.filter(exists), next, pauseMs };
}

function parseLeaseId(text: string): bigint {
  if (/^[\da-f]{1,16}$/i.test(text)) return BigInt.asIntN(64, BigInt(`0x${text}`));
  throw new SyntaxError(`A lease ID must have up to 16 hexadecimal digits; received ${text}.`);
}
