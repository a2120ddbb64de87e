// Passes chunks through a transform stream, such as gzip, to a function.
import { pipeline, type Transform } from "node:stream";

/**
 * Fails with the error of the stage that failed first. It waits for the consumer to clean up, also
 * if an earlier stage has failed.
 */
export async function pipeThrough(
  source: () => AsyncIterable<Uint8Array>,
  transform: Transform,
  consume: (chunks: AsyncIterable<Uint8Array>) => Promise<void>,
): Promise<void> {
  try {
    // An error of the source destroys the transform, and so reaches the consumer.
    await consume(pipeline(source, transform, () => {}));
  } finally {
    transform.destroy();
  }
}
