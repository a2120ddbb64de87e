// What fills the store, and who causes the load.
import type { ViewProps } from "../live/session.ts";
import { LoadCards } from "./loadCards.tsx";
import { StoredBytes } from "./storedBytes.tsx";

export function UsageView({ session, subject }: ViewProps) {
  return (
    <div class="usage">
      <StoredBytes session={session} prefix={subject} />
      <LoadCards session={session} />
    </div>
  );
}
