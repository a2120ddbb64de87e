// Messages of grpc.health.v1.
import { Malformed } from "./reader.ts";
import { enumeration, id, message, presentString, string } from "./schema.ts";
import type { Writer } from "./writer.ts";

export const ServingStatus = { unknown: 0, serving: 1, notServing: 2, serviceUnknown: 3 } as const;
export type ServingStatus = (typeof ServingStatus)[keyof typeof ServingStatus];

const check = message({ status: enumeration });
/** A map with one entry. */
const list = message({ entry: message({ service: presentString, check }) });

/**
 * This service is not serving while the member's disk is full. It is new in 0.14.0. Its response has
 * further fields, so that a client learns the IDs without a user and without a cost to the member.
 */
export const writesService = "quorlet.Writes";
export const writesHealth = message({
  status: enumeration,
  clusterId: id,
  memberId: id,
  historyId: string,
});

/** An empty service name means the whole server. */
export const { decode: decodeHealthCheckRequest, encode: encodeHealthCheckRequest } = message({
  service: string,
});

export function isNotServing(response: Uint8Array): boolean {
  const decoded = check.decode(response);
  return !(decoded instanceof Malformed) && decoded.status === ServingStatus.notServing;
}

export const encodeHealthCheckResponse = (writer: Writer, status: ServingStatus): Uint8Array =>
  check.encode(writer, { status });
export const encodeHealthListResponse = (writer: Writer, service: string, status: ServingStatus) =>
  list.encode(writer, { entry: { service, check: { status } } });
