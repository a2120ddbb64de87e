// The ways in which a claimed job can leave its place. Each one is a commit of its claim.

import { errorMessage } from "../../base/builtins.ts";
import type { RequestOp } from "../../protocol/proto/kv.ts";
import { op } from "../kv/txn.ts";
import { realTime } from "../platform.ts";
import type { Claim } from "./claim.ts";
import { findUnusedId } from "./ids.ts";
import { formatNote, type Note } from "./layout.ts";
import { commitWithRetries } from "./requests.ts";

const backoffSecMax = 3_600;
const errorLengthMax = 1_000;

export interface Failure {
  readonly error: unknown;
  readonly attemptsMax: number;
  /** Default: it doubles with each attempt. */
  readonly delayMs?: number | undefined;
  /** Default: those of the claim. */
  readonly attempts?: number;
}

export function finish(claim: Claim, operations: readonly RequestOp[] = []): Promise<void> {
  const { value, counter } = claim.place;
  return claim.commit(() => [op.delete(value), op.delete(counter), ...operations]);
}

/** Offers the job again later, or keeps it as failed after its last attempt. */
export function fail(claim: Claim, failure: Failure): Promise<void> {
  const { attemptsMax, attempts = claim.attempts, delayMs = drawBackoffMs(attempts) } = failure;
  const note = { attempts, error: describeError(failure.error).slice(0, errorLengthMax) };
  return move(claim, note, attempts < attemptsMax ? delayMs : undefined);
}

/** Offers the job again later, and does not count this attempt. */
export function postpone(claim: Claim, delayMs: number): Promise<void> {
  return move(claim, { attempts: claim.attempts - 1, error: claim.error }, delayMs);
}

/** Keeps a value that cannot be decoded. */
export function setAside(claim: Claim): Promise<void> {
  return claim.commit(async () => {
    const moved = await moveValue(claim, "invalid");
    return [op.delete(claim.place.counter), ...(moved?.writes ?? [])];
  });
}

/** The random part keeps jobs that have failed together from returning together. */
function drawBackoffMs(attempts: number): number {
  const seconds = 2 ** (attempts - 1) * (1 + Math.random() / 4);
  return 1_000 * Math.min(seconds, backoffSecMax);
}

/** A handler may throw anything, even an object that has no text. */
function describeError(error: unknown): string {
  try {
    return String(errorMessage(error));
  } catch {
    return "an error without a message";
  }
}

/**
 * Replaces the counter with a note. Only the first move of a job writes its value.
 * @param delayMs undefined if the job is not to be offered again.
 */
function move(claim: Claim, note: Note, delayMs: number | undefined): Promise<void> {
  const { layout, place } = claim;

  return claim.commit(async () => {
    const moved = place.isNew ? await moveValue(claim, "values") : { id: place.id, writes: [] };
    if (moved === undefined) return [op.delete(place.counter)];

    let target = layout.key("failed-jobs", moved.id);
    if (delayMs !== undefined) {
      const dueMs = Math.ceil(realTime.wallMs() + delayMs);
      // The new note must not have the key of the counter, which the commit deletes.
      target = layout.notBefore(moved.id, dueMs === place.dueMs ? dueMs + 1 : dueMs);
    }
    return [op.delete(place.counter), op.put(target, formatNote(note)), ...moved.writes];
  });
}

/**
 * The value is read again, because the program may have changed the bytes that it has received.
 * @returns undefined if somebody has deleted the job.
 */
async function moveValue(
  claim: Claim,
  folder: "values" | "invalid",
): Promise<{ readonly id: string; readonly writes: readonly RequestOp[] } | undefined> {
  const { client, layout, place, lost: signal } = claim;
  const [id, { results }] = await Promise.all([
    findUnusedId(client, layout, { folder, id: place.id, signal }),
    commitWithRetries(client.txn().then(op.get(place.value)), signal),
  ]).catch((error: unknown) => {
    throw signal.aborted ? signal.reason : error;
  });

  const [pair] = results[0].pairs;
  if (pair === undefined) return undefined;
  return { id, writes: [op.delete(place.value), op.put(layout.key(folder, id), pair.value)] };
}
