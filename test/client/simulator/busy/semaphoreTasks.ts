// The task of a busy program that uses a semaphore.
import { utf8Text } from "../../../../src/base/bytes.ts";
import { StatusCode } from "../../../../src/base/errors.ts";
import type { CallError } from "../../../../src/client/callError.ts";
import type { Lock } from "../../../../src/client/concurrency/lock.ts";
import { type Context, patient, runConcurrently } from "./context.ts";

/** The third holder stays until the last is admitted, so its admission must wake that one. */
export async function shareSemaphore(context: Context, name: string): Promise<void> {
  const { client, observer, sleep, draw, pauseMs } = context;
  if (client.semaphore === undefined) return;

  const limit = 2;
  const callCount = 2 * limit + 1;
  const semaphore = client.semaphore(name, limit);
  const lastAdmitted = Promise.withResolvers<void>();
  let admittedCount = 0;

  const hold = async (lock: Lock): Promise<void> => {
    using _holding = observer.hold(utf8Text(lock.key), lock.revision, lock.lost);
    admittedCount++;
    const number = admittedCount;
    if (number === callCount) lastAdmitted.resolve();

    const { revision } = (await client.put(`${name}admitted`, "")).header;
    observer.later(() => {
      const calls = observer.history.list((key) => key.startsWith(`${name}/`), revision);
      const older = calls.filter(({ createRevision }) => createRevision < lock.revision);
      observer.expect("whether a semaphore admits too many", older.length >= limit, false);
    });

    if (number === 1) {
      const attempt = client.semaphore(name, limit + 9).run(() => "admitted", patient);
      const outcome = await attempt.catch((error: CallError) => error.code);
      observer.expectUnlessFault("another limit", outcome, StatusCode.failedPrecondition);
    }
    await (number === limit + 1 ? lastAdmitted.promise : sleep(draw(pauseMs)));
  };

  await runConcurrently(callCount, () =>
    semaphore.run(hold, patient).catch((error: unknown) => {
      lastAdmitted.resolve();
      throw error;
    }),
  );
}
