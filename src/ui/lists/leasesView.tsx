// Leases with their keys and the time that the leader still gives them.

import { durationText } from "../../base/time/duration.ts";
import type { LeaseEntry } from "../../server/inspect/protocol.ts";
import { Button } from "../kit/inputs.tsx";
import { Card, Empty, KeyLink, Omitted, Problem, Table } from "../kit/parts.tsx";
import { ask } from "../kit/question.tsx";
import { useKeptState } from "../kit/route.ts";
import { refreshMs, useAction, useLoaded } from "../kit/tasks.ts";
import { gather } from "../live/inspect.ts";
import type { Session, ViewProps } from "../live/session.ts";

const listedAtOnce = 100;

export function LeasesView({ session }: ViewProps) {
  const [from, setFrom] = useKeptState("from", 0);
  const { value, problem, reload } = useLoaded(
    (signal) => readLeases(session, from, signal),
    [session, from],
    refreshMs,
  );
  const action = useAction();
  const { writable } = session;

  async function revoke(id: bigint): Promise<void> {
    const text = `Revoke the lease ${id.toString(16)}, and delete all of its keys?`;
    if (!(await ask({ text, verb: "revoke" }))) return;

    await session.client.revokeLease(id);
    reload();
  }

  const columns = ["Lease", "Time left", "Keys"];
  if (!writable.isEmpty) columns.push("Action");

  const next = value?.next;
  const paging = (
    <>
      {from > 0 && (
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
      <Problem text={problem ?? action.problem} />
      {value?.leases.length === 0 ? (
        <Empty>No leases to show.</Empty>
      ) : (
        <Table columns={columns}>
          {value?.leases.map((lease) => (
            <tr key={lease.id}>
              <td>
                <code>{BigInt(lease.id).toString(16)}</code>
              </td>
              <td>
                <Countdown lease={lease} />
              </td>
              <td>
                <Keys lease={lease} />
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

interface LeaseProps {
  readonly lease: LeaseEntry & { readonly leftSec: number };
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

function Keys({ lease: { keys, keyCount } }: LeaseProps) {
  return (
    <ul>
      {keys.map((key) => (
        <li key={key}>
          <KeyLink name={key} />
        </li>
      ))}
      <Omitted count={keyCount - keys.length} />
      {keyCount === 0 && <li class="muted">none</li>}
    </ul>
  );
}

async function readLeases(session: Session, from: number, signal: AbortSignal) {
  const list = (from: number) => session.request("Leases", { from });
  const { items, next } = await gather(list, { from, signal, count: listedAtOnce });

  const timed = items.map(async (lease) => {
    const { ttl } = await session.client.timeToLive(BigInt(lease.id), { signal });
    return { ...lease, leftSec: ttl };
  });
  return { leases: (await Promise.all(timed)).filter(({ leftSec }) => leftSec >= 0), next };
}
