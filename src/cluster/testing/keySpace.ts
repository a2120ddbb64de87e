// A key space for one test. It starts empty, is isolated from other tests, and is then deleted.

import { randomUUID } from "node:crypto";
import { CallError } from "../../client/callError.ts";
import type { Client } from "../../client/client.ts";
import type { Bytes } from "../../client/kv/requests.ts";
import { type OptionsOf, rejectUnknownOptions } from "../../client/unknownOptions.ts";
import { printLog } from "./clusterLog.ts";
import { type Fault, fillQuota } from "./namedFaults.ts";
import { atEnd, checkContext, hasFailed, type TestContext } from "./runner.ts";
import {
  connectToTestCluster,
  type TestCluster,
  type TestClusterHandle,
  type TestConnection,
} from "./testCluster.ts";

/** The options of `keySpace` and `inKeySpace`. */
export interface KeySpaceOptions {
  /** The keys and values to write before the test starts, and again on `reset`. Default: none. */
  readonly seed?: Readonly<Record<string, Bytes>>;
  /**
   * The cluster that holds the key space, or its `handle`. Default: the cluster from
   * `startTestCluster`, or else one that this process starts on first use.
   */
  readonly cluster?: Pick<TestCluster, "handle"> | TestClusterHandle;
}

const keySpaceOptions: OptionsOf<KeySpaceOptions> = { seed: true, cluster: true };

/** The keys of one test, below a prefix of their own in a shared cluster. */
export interface KeySpace extends AsyncDisposable {
  /** A client that can access only this key space. */
  readonly client: Client;
  /** The host:port of each member, for another etcd client. */
  readonly endpoints: readonly string[];
  /** The prefix that `client` adds to every key. Another client must add it too. */
  readonly prefix: string;
  /** Makes puts in this key space fail as if a quota were full, until the fault is healed. */
  fillQuota(): Promise<Fault>;
  /** Deletes all keys and writes the seed again. */
  reset(): Promise<void>;
  /** Deletes all keys and closes the client. May be called twice. */
  close(): Promise<void>;
}

/**
 * Creates an empty key space in the cluster of this test run. This takes milliseconds, but the
 * first call in a process may start the cluster.
 *
 * @param context the test that closes the key space at its end. Without it, use `close` or
 * `await using`.
 */
export async function keySpace(
  context: TestContext | undefined = undefined,
  options: KeySpaceOptions = {},
): Promise<KeySpace> {
  checkContext("keySpace", context, keySpaceOptions);
  rejectUnknownOptions("keySpace", options, keySpaceOptions);

  const { log, ...space } = await open(options);
  atEnd(context, async () => {
    if (hasFailed(context)) await printLog(context, log);
    await space.close();
  });
  return space;
}

/**
 * Wraps a test with a key space, for test runners without a context, such as Jest:
 * `test("counts", inKeySpace(async ({ client }) => …))`.
 */
export function inKeySpace(
  run: (space: KeySpace) => Promise<void> | void,
  options: KeySpaceOptions = {},
): () => Promise<void> {
  rejectUnknownOptions("inKeySpace", options, keySpaceOptions);
  return async () => {
    const { log, ...space } = await open(options);
    try {
      await run(space);
    } catch (error) {
      await printLog(undefined, log);
      throw error;
    } finally {
      await space.close();
    }
  };
}

const clearMsMax = 5_000;

/** Fixtures for Vitest's `test.extend`, which reads their dependencies from their parameters. */
export const fixtures = {
  /** Gives each test the `client` of its own key space. */
  client: async (
    { task }: Required<Pick<TestContext, "task">>,
    use: (client: Client) => Promise<void>,
  ): Promise<void> => {
    const { log, ...space } = await open({});
    await use(space.client);
    if (hasFailed({ task })) await printLog(undefined, log);
    await space.close();
  },
};

async function open({
  seed = {},
  cluster,
}: KeySpaceOptions): Promise<KeySpace & Pick<TestConnection, "log">> {
  const connection = await connectToTestCluster(
    cluster === undefined || !("handle" in cluster) ? cluster : cluster.handle,
  );
  const { log, endpoints } = connection;
  const prefix = `test-${randomUUID()}/`;
  const client = connection.client.namespace(prefix);

  const writeSeed = async (): Promise<void> => {
    await Promise.all(Object.entries(seed).map(([key, value]) => client.put(key, value)));
  };
  const clear = async (): Promise<void> => {
    await client.delete({ all: true }, { timeoutMs: clearMsMax });
  };

  const faults: Fault[] = [];
  const fill = async (): Promise<Fault> => {
    const fault = await fillQuota(client, "");
    faults.unshift(fault);
    return fault;
  };
  const heal = async (): Promise<void> => {
    for (const fault of faults.splice(0)) await fault.heal();
  };

  const close = async (): Promise<void> => {
    try {
      await heal();
      await clear();
    } catch (error) {
      // The test has closed the client or injected a fault. Leftover keys disturb no other test.
      if (!(error instanceof CallError)) throw error;
    } finally {
      client.close();
    }
  };
  const reset = async (): Promise<void> => {
    await heal();
    await clear();
    await writeSeed();
  };

  await writeSeed();
  return {
    log,
    endpoints,
    prefix,
    client,
    fillQuota: fill,
    reset,
    close,
    [Symbol.asyncDispose]: close,
  };
}
