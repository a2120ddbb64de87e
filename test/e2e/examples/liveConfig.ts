// Live configuration: typed, validated settings that stay current, without lost updates.
import { type Client, json } from "../../../src/quorlet.ts";

export interface Settings {
  readonly color: string;
  readonly requestsMax: number;
}

const key = "config/web";
const settings = json<Settings>();

/** Calls `use` with the settings of now and with all later ones, until `signal` is aborted. */
export async function followSettings(
  client: Client,
  use: (settings: Settings) => void,
  signal: AbortSignal,
): Promise<void> {
  for await (const { events } of client.follow(key, { signal })) {
    for (const { kind, pair } of events) if (kind === "put") use(pair.as(settings));
  }
}

/** Updates the current value, and retries after a concurrent change. */
export async function changeSettings(
  client: Client,
  change: (settings: Settings) => Settings,
): Promise<void> {
  const first = settings.encode({ color: "blue", requestsMax: 0 });
  await client.create(key, first, { repeatable: true, retryForMs: 60_000 });
  for (;;) {
    const pair = await client.get(key, { retryForMs: 60_000 });
    if (pair === undefined) return;
    const value = settings.encode(change(pair.as(settings)));
    if (await client.update(key, value, { revision: pair.modRevision })) return;
  }
}
