// Messages of grpc.health.v1.
import { enumeration, message, presentString, string } from "./schema.ts";
import type { Writer } from "./writer.ts";

export const ServingStatus = { unknown: 0, serving: 1, notServing: 2, serviceUnknown: 3 } as const;
export type ServingStatus = (typeof ServingStatus)[keyof typeof ServingStatus];

const check = message({ status: enumeration });
/** A map with one entry. */
const list = message({ entry: message({ service: presentString, check }) });

/** An empty service name means the whole server. */
export const decodeHealthCheckRequest = message({ service: string }).decode;
export const encodeHealthCheckResponse = (writer: Writer, status: ServingStatus): Uint8Array =>
  check.encode(writer, { status });
export const encodeHealthListResponse = (writer: Writer, service: string, status: ServingStatus) =>
  list.encode(writer, { entry: { service, check: { status } } });
