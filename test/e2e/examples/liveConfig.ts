// Live configuration: typed, validated settings that stay current, without lost updates.
import { type Client, json, type LiveView } from "../../../src/quorlet.ts";

export interface Settings {
  readonly color: string;
  readonly requestsMax: number;
}

const key = "config/web";
const settings = json<Settings>();

/** The current settings of each service: `view.get("web")`. */
export const viewSettings = (client: Client): Promise<LiveView<Settings>> =>
  client.view("config/", { codec: settings });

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
