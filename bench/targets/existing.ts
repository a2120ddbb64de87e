// A cluster that holds the user's data. The benchmark stays within its scope and then removes it.

import { setTimeout as delay } from "node:timers/promises";
import { LoadGuard } from "../../src/admin/check/loadGuard.ts";
import { unreachable } from "../../src/base/assert.ts";
import { LeaseId } from "../../src/base/brand.ts";
import { errorMessage } from "../../src/base/builtins.ts";
import { shellWord } from "../../src/base/text/shellWord.ts";
import { sizeText } from "../../src/base/text/sizeText.ts";
import { exitTasks, interrupted } from "../interrupt.ts";
import { currentTls } from "../load/currentTls.ts";
import { GrpcConnection } from "../load/grpcConnection.ts";
import { revokeIfPresent } from "../load/lease.ts";
import { callMethod, inParallel, keysUnder, paths, range } from "../load/requests.ts";
import { closeScope, type Scope, ScopeCounter, untilDrained } from "../load/scope.ts";
import { newWriteMeter } from "../load/writeMeter.ts";
import type { ConnectionSettings } from "../options.ts";
import type { PlannedWrites } from "../plannedWrites.ts";
import { wrap } from "../report/table.ts";
import { withConnection } from "./advertised.ts";
import { logIn } from "./auth.ts";
import { existingSetup } from "./setup.ts";
import type { Target } from "./target.ts";

const requestTimeoutMs = 15_000;
/** A single large deletion would block etcd for seconds. */
const deleteBatchKeys = 10_000;

export async function existingTarget(
  cluster: Pick<Target, "name" | "endpoints" | "pids" | "scope">,
  { access, credentials }: ConnectionSettings,
): Promise<Target> {
  const { name, endpoints, scope } = cluster;
  const logInAt = (endpoint: string) =>
    logIn(endpoint, { timeoutMs: requestTimeoutMs, ...access }, credentials);
  const connect = async (endpoint: string) =>
    GrpcConnection.open(endpoint, await logInAt(endpoint));

  for (const endpoint of endpoints) {
    using connection = await connect(endpoint);
    await range(connection, keysUnder(scope.prefix)).catch(({ message }: Error) => {
      const hint = message.includes("permission denied") ? " (see --key-prefix)" : "";
      throw new Error(`${endpoint}: cannot read the prefix ${scope.prefix}: ${message}${hint}`);
    });
  }

  const monitors = await Promise.all(endpoints.map(connect));
  const [monitor = unreachable("there is an endpoint")] = monitors;
  const setup = await existingSetup(monitor, endpoints, await logInAt(endpoints[0] ?? ""));

  const guard = new LoadGuard(
    {
      endpoints,
      call: (endpoint, path) => callMethod(monitors[endpoints.indexOf(endpoint)] ?? monitor, path),
      metrics: (url) =>
        withConnection(
          endpoints,
          access,
          async (named) => (await named.at(url).page("/metrics"))?.text,
        ),
    },
    { prefix: Buffer.from(scope.prefix), mayCompact: scope.mayCompact },
    "--compact",
  );
  const metered = { ...scope, meter: newWriteMeter(guard.allowance) };
  for (const note of await guard.start()) console.error(wrap(note).join("\n"));

  let announced = "";
  const admit = async (writes: PlannedWrites): Promise<void> => {
    const { footprint, isOpenEnded, warmUpBytes, isAnnounced } = writes;
    const { rejection, available } = await guard.admit(footprint);
    if (rejection !== undefined) throw new Error(`${name}: the run ${rejection}`);

    const bytes = footprint.storeBytes;
    const amount = `about ${sizeText(bytes)}`;
    const initialAmount = bytes > 0 ? `${amount}, and then ` : "";
    const planned = isOpenEnded ? `${initialAmount}as much as its speed allows` : amount;
    if (planned !== announced && !isAnnounced) {
      console.error(wrap(`The run writes ${planned}; ${available}.`).join("\n"));
    }
    if (warmUpBytes) console.error(`Its warm-up writes up to ${sizeText(warmUpBytes)} more.`);
    announced = planned;
  };

  const cleanUp = async (): Promise<void> => {
    guard[Symbol.dispose]();
    for (const connection of monitors) connection.close();
    closeScope(scope);
    // The requests of external clients are not counted.
    if (interrupted.aborted) await delay(500);
    await untilDrained(scope);

    let failure: unknown;
    for (const endpoint of endpoints) {
      try {
        using connection = await connect(endpoint);
        const keys = await removeScope(connection, scope);
        console.error(`Removed the benchmark's leases and ${keys} keys under ${scope.prefix}`);
        return;
      } catch (error) {
        failure = errorMessage(error);
      }
    }
    throw new Error(
      `Cleanup of ${name} failed: ${failure}\nRemove the keys with: quorlet del --prefix ${shellWord(scope.prefix)} --endpoints ${shellWord(endpoints.join())}`,
    );
  };

  let cleanup: Promise<void> | undefined;
  const dispose = (): Promise<void> => {
    cleanup ??= cleanUp().finally(() => exitTasks.delete(dispose));
    return cleanup;
  };
  exitTasks.add(dispose);

  console.error(`Using the key prefix ${scope.prefix} on ${endpoints.join()}`);
  return {
    ...cluster,
    setup,
    admit,
    scope: metered,
    free: () => guard.free(),
    permanentRate: (load) => guard.permanentRate(load),
    access: async () => {
      // The first member may be restarting.
      let login = logInAt(endpoints[0] ?? "");
      for (const next of endpoints.slice(1)) login = login.catch(() => logInAt(next));

      const { token, credentials } = await login;
      return { ...access, tls: await currentTls(access), scope: metered, token, credentials };
    },
    [Symbol.asyncDispose]: dispose,
  };
}

/** @returns the number of keys deleted. */
async function removeScope(connection: GrpcConnection, scope: Scope): Promise<number> {
  const all = keysUnder(scope.prefix);
  let deleted = 0;
  for (;;) {
    const { kvs, more } = await range(connection, {
      ...all,
      keysOnly: true,
      limit: deleteBatchKeys,
    });
    const last = kvs.at(-1);
    if (last === undefined) break;

    const batch = { key: all.key, range_end: more ? last.key : all.rangeEnd };
    deleted += (await callMethod(connection, paths.delete, batch)).number("deleted");
  }

  await inParallel(Atomics.load(scope.counters, ScopeCounter.leases), 100, (i) =>
    revokeIfPresent(connection, LeaseId(scope.firstLease + BigInt(i))),
  );
  return deleted;
}
