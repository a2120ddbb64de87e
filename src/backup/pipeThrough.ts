// Passes chunks through a transform stream, such as gzip, to a function.
import { pipeline, type Transform } from "node:stream";

/**
 * Fails with the error of the stage that failed first. If the last stage of `stream.pipeline`
 * fails, Node 20 and 22 report an AbortError instead, and do not wait for that stage to clean up.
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
