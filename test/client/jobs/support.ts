// What the tests of queues share.
import assert from "node:assert/strict";
import {
  CallError,
  type Client,
  type Job,
  type Queue,
  StatusCode,
  type TxnResult,
  type WorkOptions,
} from "../../../src/quorlet.ts";
import { withEachServer } from "../../support/servers/clientServers.ts";
import { retryTransient } from "../../support/turns.ts";

export const long = { ttl: 3_600 };
const details = { reason: "unavailable", maybeApplied: true } as const;
export const lostResponse = new CallError(StatusCode.unavailable, "the response was lost", details);

export const numbers = (count: number): string[] =>
  Array.from({ length: count }, (_, at) => `${at}`);

export const countKeys = async (client: Client, prefix: string): Promise<number> =>
  (await client.getAll({ prefix }, { countOnly: true })).count;

export function untilKeyCount(client: Client, prefix: string, count: number): Promise<void> {
  const check = async (): Promise<void> => assert.equal(await countKeys(client, prefix), count);
  return retryTransient(check, `${prefix} has ${count} keys`);
}

/** Finishes jobs one at a time, and returns their values. */
export async function finishJobs(queue: Queue<string>, count: number): Promise<string[]> {
  const values: string[] = [];
  while (values.length < count) {
    const job = await queue.take(long);
    values.push(job.value);
    await job.done();
  }
  return values;
}

export function startWork(
  queue: Queue<string>,
  handler: (job: Job<string>) => unknown,
  options: WorkOptions = {},
): { readonly errors: Error[]; stop(): Promise<void> } {
  const errors: Error[] = [];
  const stopped = new AbortController();
  const onError = (error: Error): void => void errors.push(error);
  const done = queue.work(handler, { ...long, ...options, onError, signal: stopped.signal });

  const stop = (): Promise<void> => {
    stopped.abort();
    return done;
  };
  return { errors, stop };
}

interface Spaces {
  /** Returns a client in a new namespace. */
  newSpace(): Client;
  /** Returns a client with its own connection in the latest namespace. */
  join(): Client;
}

/** Defines the same tests for Quorlet and for etcd. */
export function withSpaces(define: (spaces: Spaces) => void): void {
  withEachServer(({ server, client }) => {
    let spaceCount = 0;
    define({
      newSpace: () => client().namespace(`space${++spaceCount}/`),
      join: () => server().newClient().namespace(`space${spaceCount}/`),
    });
  });
}

/** Passes the result of each transaction to `onResult`, which may delay it or throw. */
export function interceptCommits(client: Client, onResult: (result: TxnResult) => unknown): void {
  const createTxn = client.txn.bind(client);
  client.txn = () => {
    const txn = createTxn();
    const commit = txn.commit.bind(txn);
    txn.commit = async (options) => {
      const result = await commit(options);
      await onResult(result);
      return result;
    };
    return txn;
  };
}

const hasPut = ({ results }: Pick<TxnResult, "results">): boolean =>
  results.some((result) => result.kind === "put" || (result.kind === "txn" && hasPut(result)));

/** Loses the response of the next transaction that puts a key, after `meanwhile` has run. */
export function loseNextWrite(
  client: Client,
  meanwhile?: () => Promise<unknown>,
  error = lostResponse,
) {
  let isArmed = true;
  interceptCommits(client, async (result) => {
    if (!isArmed || !hasPut(result)) return;
    isArmed = false;
    await meanwhile?.();
    throw error;
  });
}
