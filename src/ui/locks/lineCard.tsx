// A lock, an election or a semaphore, with its holders and waiters.

import { toLatin1 } from "../../base/bytes.ts";
import { leaseIdText } from "../../base/text/leaseIdText.ts";
import { Card, KeyLink, ShowMore } from "../kit/parts.tsx";
import { formatHref, useKeptState } from "../kit/route.ts";
import { shownKey, shownValue } from "../text/byteText.ts";
import { counted, numberText } from "../text/numbers.ts";
import type { Blockers, Line, Place } from "./lines.ts";

type Kind = "lock" | "election" | "semaphore" | "registrations";

interface LineProps {
  readonly line: Line;
  readonly onShow: (placesMax: number) => void;
}

export function LineCard({ line, onShow }: LineProps) {
  const { name, places, conflict, examinedKeys, omittedKeys } = line;
  // Service registrations can have the same keys and values as candidates, so the user decides.
  const [isElection, setIsElection] = useKeptState(`election ${name}`, false);
  const kind = chooseKind(line, isElection);

  return (
    <Card title={shownKey(name)} aside={summarize(line, kind)}>
      <ol class="stack">
        {places.map((place) => (
          <PlaceItem key={toLatin1(place.pair.key)} place={place} kind={kind} />
        ))}
        <ShowMore shown={places.length} total={line.placeCount} onShow={onShow} />
      </ol>
      {conflict && (
        <p class="note">
          New calls fail, because the value of <KeyLink name={toLatin1(conflict)} /> is not the
          limit.
        </p>
      )}
      {omittedKeys > 0 && (
        <p class="note">
          Only the oldest {counted(examinedKeys, "key")} under this name were examined. Waiters
          among the other {numberText(omittedKeys)} are not shown.
        </p>
      )}
      {(kind === "election" || kind === "registrations") && (
        <button type="button" onClick={() => setIsElection(!isElection)}>
          {isElection ? "Show as registrations" : "Show as election"}
        </button>
      )}
    </Card>
  );
}

function chooseKind({ limit, places }: Line, isElection: boolean): Kind {
  if (limit !== undefined) return "semaphore";
  if (places.every(({ pair }) => pair.value.length === 0)) return "lock";
  return isElection ? "election" : "registrations";
}

function summarize({ limit, placeCount, waitingCount, omittedKeys }: Line, kind: Kind): string {
  const bound = omittedKeys > 0 ? "at least " : "";
  if (kind === "registrations") return `${bound}${numberText(placeCount)} registered`;

  const waiting = `${bound}${numberText(waitingCount)} waiting`;
  if (limit === undefined) return `${kind} · ${waiting}`;
  return `${kind} · limit ${numberText(limit)} · ${waiting}`;
}

function PlaceItem({ place, kind }: { readonly place: Place; readonly kind: Kind }) {
  const { pair, isHolder, blockers } = place;
  const isOrdered = kind !== "registrations";
  const holder = kind === "election" ? "leader" : "holder";
  const value = kind === "semaphore" ? "" : shownValue(pair.value);

  return (
    <li class="stack">
      {isOrdered && !isHolder && blockers && <BlockedBy blockers={blockers} />}
      <div class="row">
        {isOrdered && (
          <span class={isHolder ? "tag good" : "tag"}>{isHolder ? holder : "waiting"}</span>
        )}
        <a class="code" href={formatHref("keys", toLatin1(pair.key))}>
          {value || leaseIdText(pair.lease)}
        </a>
        <small class="muted apart">revision {numberText(pair.createRevision)}</small>
      </div>
    </li>
  );
}

function BlockedBy({ blockers: { first, count } }: { readonly blockers: Blockers }) {
  return (
    <div class="row">
      <span class="tag warn">Blocked by</span>
      <KeyLink name={toLatin1(first)} />
      {count > 1 && <small class="muted">and {counted(count - 1, "other key")}</small>}
    </div>
  );
}
