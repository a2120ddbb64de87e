// Makes one duplex stream of a readable and a writable one.
import { Duplex, type Readable, type Writable } from "node:stream";

/** Node accepts such a pair, but its type declarations list only a pair of web streams. */
export const joinStreams = (pair: { readable: Readable; writable: Writable }): Duplex =>
  Duplex.from(pair as never);
