// Responses of two gateways as texts that are equal when the gateways agree.
import type { GatewayResponse } from "../clients/gatewayClient.ts";

// etcd's protobuf library varies the space after "proto:" between builds, to discourage
// comparisons.
/** A complete response. */
export function canonical({ status, contentType, text }: GatewayResponse): string {
  return `${status} ${contentType} ${canonicalText(text).replaceAll("proto:\u00a0", "proto: ")}`;
}

// IDs and terms differ between clusters. Quorlet repeats an error's message in a second field, and
// adds the fields of older builds to stream errors.
/** A body, or a line of one. */
export function canonicalText(text: string): string {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return text;
  }
  return JSON.stringify(value, (name, item: unknown) => {
    if (/^(cluster_id|member_id|raft_term|ID|name|peerURLs|clientURLs)$/.test(name)) {
      return `some ${typeof item}`;
    }
    if (typeof item === "object" && item !== null && "error" in item && "message" in item) {
      const { error, ...rest } = item;
      return error === rest.message ? inOrder(rest) : item;
    }
    if (/^(grpc_code|http_code|http_status)$/.test(name)) return undefined;
    // Quorlet's snapshots have the format of 3.5.
    if (/^(storage|storageVersion)$/.test(name)) return `some ${typeof item}`;
    // Quorlet has no quota by default.
    if (name === "dbSizeQuota") return undefined;
    if (name === "members" && Array.isArray(item)) return item.toSorted(byText);
    return typeof item === "object" && item !== null && !Array.isArray(item) ? inOrder(item) : item;
  });
}

const byText = (a: unknown, b: unknown): number =>
  JSON.stringify(a).length - JSON.stringify(b).length;

// Neither promises an order of members.
function inOrder(item: object): object {
  return Object.fromEntries(Object.entries(item).sort(([a], [b]) => (a < b ? -1 : 1)));
}
