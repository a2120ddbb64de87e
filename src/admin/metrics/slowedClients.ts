// Reads from a member's metrics which clients it is slowing, for `top` and `doctor`.
import { escapeControls } from "../../base/text/controlCharacters.ts";
import { labelValue } from "./metricValues.ts";

export type SlowedClient = { readonly client: string; readonly reason: string };

export function parseSlowedClients(page: string): readonly SlowedClient[] {
  const samples = page.matchAll(/^quorlet_slowed_client\{reason="([\w ]+)",client="(.*)"\} 1$/gm);
  return [...samples].map(([, reason = "", label = ""]) => ({
    client: labelValue(label),
    reason,
  }));
}

export function slowedText({ client, reason }: SlowedClient): string {
  const cause = reason === "user limit" ? "exceeds its limit" : `sends too many ${reason}`;
  return `slowing ${escapeControls(client)}, which ${cause}`;
}
