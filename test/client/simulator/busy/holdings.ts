// What a busy program holds from its start to its end, while its tasks and loads run.
import { once } from "node:events";
import { utf8Text } from "../../../../src/base/bytes.ts";
import { CallError } from "../../../../src/client/callError.ts";
import type { Context } from "./context.ts";
import { eventToEntry, viewToEntries } from "./observer.ts";
import { dataPrefix } from "./tasks.ts";

/** @returns a function that makes the last checks, and releases what is held. */
type Holding = (context: Context) => Promise<() => Promise<void>>;

const lease: Holding = async ({ client, observer, ttlSec }) => {
  const held = await client.lease({ ttl: ttlSec });
  const { header } = await client.put("leased", "", { lease: held.id });
  const holding = observer.hold("leased", header.revision, held.lost);

  return async () => {
    holding[Symbol.dispose]();
    await held.revoke();
    observer.expect("the key of a revoked lease", await client.get("leased"), undefined);
  };
};

const lock: Holding = async ({ client, observer, ttlSec }) => {
  const held = await client.lock("held", { ttl: ttlSec });
  const holding = observer.hold(utf8Text(held.key), held.revision, held.lost);

  return async () => {
    holding[Symbol.dispose]();
    await held.unlock();
  };
};

const leadership: Holding = async ({ client, observer, ttlSec }) => {
  const election = client.election("led");
  const terms = new EventTarget();
  const onError = (error: Error): void => observer.failUnlessFault(`lead reports "${error}"`);

  const loop = election.lead(
    "leader",
    async ({ signal }) => {
      terms.dispatchEvent(new Event("term"));
      await once(signal, "abort");
    },
    { ttl: ttlSec, onError },
  );
  loop.done.catch((error: unknown) => observer.fail(`lead stops with "${error}"`));
  await once(terms, "term");

  return async () => {
    // After a loss, the loop must win again.
    if (!loop.isLeader) await once(terms, "term");
    await loop.close();
  };
};

const registration: Holding = async ({ client, observer, ttlSec }) => {
  const onError = (error: Error): void => observer.failUnlessFault(`register reports "${error}"`);
  const held = await client.register("registered", "up", { ttl: ttlSec, onError });
  held.done.catch((error: unknown) => observer.fail(`register stops with "${error}"`));

  return async () => {
    await held.update("leaving");
    await held.close();
    observer.later(() => {
      const values = observer.history.listChanges("registered").map(({ value }) => value);
      observer.expectUnlessFault("a registration", values, ["up", "leaving", undefined]);
    });
  };
};

const view: Holding = async ({ client, observer }) => {
  const onError = (error: Error): void => observer.failUnlessFault(`a view reports "${error}"`);
  const held = await client.view(dataPrefix, { onError });
  held.done.catch((error: unknown) => observer.fail(`a view stops with "${error}"`));

  const check = (): void =>
    observer.expectKeys("a view", viewToEntries(held, dataPrefix), dataPrefix, held.revision);
  held.on("change", check);

  return async () => {
    await held.waitFor((await client.put("unviewed", "")).header.revision);
    check();
    await held.close();
  };
};

const follower: Holding = async ({ client, observer }) => {
  const batches = client.follow({ prefix: dataPrefix });

  const read = async (): Promise<void> => {
    let from = 0;
    for await (const { isSnapshot, revision, events } of batches) {
      const entries = events.map(eventToEntry);
      if (isSnapshot) observer.expectKeys("a snapshot of follow", entries, dataPrefix, revision);
      else observer.expectChanges("a batch of follow", entries, dataPrefix, from);
      if (entries.some(([, value]) => value === "end")) return;
      from = revision + 1;
    }
  };
  const ended = read().catch((error: unknown) => observer.fail(`follow fails with "${error}"`));

  return async () => {
    await client.put(`${dataPrefix}followed`, "end");
    await ended;
  };
};

/** Its revision is compacted, so it would fail if the client opened its stream again. */
const idleWatch: Holding = async ({ client, observer }) => {
  const watch = client.watch("idle");
  await watch.ready();

  return async () => {
    await client.put("idle", "changed");
    try {
      for await (const { pair } of watch) {
        observer.expect("the event of an idle watch", pair.text(), "changed");
        break;
      }
    } catch (error) {
      if (!(error instanceof CallError && error.reason === "compacted")) throw error;
      observer.failUnlessFault("an idle watch was compacted");
    }
  };
};

export const holdings: Readonly<Record<string, Holding>> = {
  idleWatch,
  lease,
  lock,
  leadership,
  registration,
  view,
  follower,
};
