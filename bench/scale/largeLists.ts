// scale-list: the cost of listing many keys, at once or as a stream, with or without their values.

import { decodeRangeResponse } from "../../src/protocol/proto/decodeResponses.ts";
import { encodeRangeRequest } from "../../src/protocol/proto/encodeRequests.ts";
import { Malformed, Reader } from "../../src/protocol/proto/reader.ts";
import { timed } from "../experiment/experiment.ts";
import { fetchResponseSize } from "../interference/heavyCall.ts";
import { GrpcConnection } from "../load/grpcConnection.ts";
import { allKeys, footprintOfPuts } from "../load/manyKeys.ts";
import { inParallel, paths, writer } from "../load/requests.ts";
import { fillKeys } from "./fill.ts";
import type { Measure } from "./scaleRun.ts";

const valueBytes = 4_096;
const smallValueBytes = 300;
const meanValueBytes = (valueBytes + smallValueBytes) / 2;
const listsPerRow = 5;
const streamPath = "/etcdserverpb.KV/RangeStream";

/** The streams come last, since etcd has them only from 3.7 on. */
const forms = [
  { row: "Range" },
  { row: "Range, keys only", keysOnly: true },
  { row: "Range, small values in random order", isSmall: true },
  { row: "RangeStream", isStream: true },
  { row: "RangeStream, keys only", isStream: true, keysOnly: true },
];

export const largeLists: Measure = async ({ experiment, target, callers }, { count }) => {
  const { prefix } = target.scope;
  const smallPrefix = `${prefix}small/`;
  const footprint = footprintOfPuts(2 * count, 2 * count, prefix, meanValueBytes);
  await target.admit?.({ footprint, isOpenEnded: false });

  const small = Buffer.alloc(smallValueBytes, 7);
  await fillKeys(callers, { keys: count, prefix: smallPrefix, value: small, shuffled: true });
  await fillKeys(callers, { keys: count, prefix, value: Buffer.alloc(valueBytes, 7) });

  using connection = await GrpcConnection.open(target.endpoints[0] ?? "", await target.access());
  for (const { row, isStream, isSmall, keysOnly = false } of forms) {
    const keys = allKeys(isSmall ? smallPrefix : prefix);
    const message = Buffer.from(encodeRangeRequest(writer, { ...keys, keysOnly }));
    const list = (): Promise<number> =>
      isStream
        ? fetchStreamSize(connection, message)
        : fetchResponseSize(connection, { path: paths.range, message });

    // The first list compiles the code that the others run.
    const megabytes = (await list()) / 1e6;
    const run = await timed(target, listsPerRow, () => inParallel(listsPerRow, 1, list));

    const costs = {
      "CPU time of a list, ms": run.server && run.server.cpuUs / 1_000,
      "duration of a list, ms": 1_000 / run.perSec,
    };
    experiment.report(`${row}, ${count} keys`, run, { "response, MB": megabytes }, costs);
  }
};

/** @throws if the stream ends before the part that has the count. */
function fetchStreamSize(connection: GrpcConnection, request: Uint8Array): Promise<number> {
  return new Promise((resolve, reject) => {
    let bytes = 0;
    let lastPart = Buffer.alloc(0);
    const onMessage = (message: Uint8Array): void => {
      bytes += message.length;
      lastPart = Buffer.from(message);
    };
    const onEnd = (reason: string): void => {
      if (hasCount(lastPart)) resolve(bytes);
      else reject(new Error(`${streamPath}: ${reason}`));
    };

    connection.stream(streamPath, { onMessage, onEnd }, { hasOneRequest: true }).send(request);
    connection.flush();
  });
}

function hasCount(part: Uint8Array): boolean {
  const reader = new Reader(part);
  if (reader.tag() === 0) return false;

  const response = decodeRangeResponse(reader.bytes());
  return !(response instanceof Malformed) && response.count > 0;
}
