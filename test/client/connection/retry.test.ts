// Every sequence of up to three failed attempts, followed by every way in which a call can end.
import assert from "node:assert/strict";
import { test } from "node:test";
import { EtcdError, StatusCode } from "../../../src/base/errors.ts";
import { CallError, clientClosed, deadlineExceeded } from "../../../src/client/callError.ts";
import { proxyFailure } from "../../../src/client/connection/proxyErrors.ts";
import { retryTransient } from "../../../src/client/connection/retry.ts";

const attemptsMax = 3;

const unavailable = (code: StatusCode, message: string, maybeApplied: boolean): CallError =>
  new CallError(code, message, { reason: "unavailable", maybeApplied });

const temporaryErrors = {
  "no leader": unavailable(StatusCode.unavailable, "etcdserver: no leader", false),
  "timed out": unavailable(StatusCode.unavailable, "etcdserver: request timed out", true),
  overloaded: unavailable(StatusCode.unknown, "etcdserver: too many requests", false),
  "bad gateway": unavailable(StatusCode.unavailable, proxyFailure(502).message, true),
  "deadline before sending": deadlineExceeded(false),
  "deadline after sending": deadlineExceeded(true),
  "plain error": new EtcdError(StatusCode.unavailable, "the stream was ended"),
};
type Temporary = keyof typeof temporaryErrors;

const unsafeError = unavailable(StatusCode.unavailable, "not safe to repeat", false);
const finalErrors = {
  refused: new CallError(StatusCode.permissionDenied, "denied", { reason: "refused" }),
  closed: clientClosed(),
  unsafe: unsafeError,
};
type End = keyof typeof finalErrors | "success" | "abort";
const ends = [...Object.keys(finalErrors), "success", "abort"] as readonly End[];

function* sequences(lengthMax: number): Generator<readonly Temporary[]> {
  yield [];
  if (lengthMax === 0) return;
  for (const rest of sequences(lengthMax - 1)) {
    for (const first of Object.keys(temporaryErrors)) yield [first as Temporary, ...rest];
  }
}

async function check(failures: readonly Temporary[], end: End): Promise<void> {
  const errors: readonly EtcdError[] = failures.map((name) => temporaryErrors[name]);
  const last = end === "success" || end === "abort" ? undefined : finalErrors[end];
  const abort = new AbortController();
  let attempts = 0;

  const abortIfDue = (): void => {
    if (end === "abort" && attempts === errors.length) abort.abort();
  };
  const run = async (): Promise<string> => {
    const error = errors[attempts++] ?? last;
    abortIfDue();
    if (error !== undefined) throw error;
    return "result";
  };

  abortIfDue();
  const result = await retryTransient(run, abort.signal, (error) => error !== unsafeError).catch(
    ({ reason, maybeApplied }: CallError) => ({ reason, maybeApplied }),
  );

  const maybeApplied = [...errors, last].some(
    (one) => one instanceof CallError && one.maybeApplied,
  );
  assert.deepEqual(
    { result, attempts },
    {
      result: end === "success" ? "result" : { reason: last?.reason ?? "aborted", maybeApplied },
      attempts: errors.length + (end === "abort" ? 0 : 1),
    },
    `${failures.join(", ")}, then ${end}`,
  );
}

test("a failed call may have been applied exactly if one of its attempts may have been", async () => {
  // The calls run together, because the pauses between attempts take real time.
  await Promise.all(
    [...sequences(attemptsMax)].flatMap((failures) => ends.map((end) => check(failures, end))),
  );
});
