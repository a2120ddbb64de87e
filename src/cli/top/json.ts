// One update of `top` as JSON, for scripts.

import { hexId } from "../../admin/text/goText.ts";
import { keyText } from "../../api/observers/accessFields.ts";
import { fromLatin1 } from "../../base/bytes.ts";
import { maxOf } from "../../base/collections/extremes.ts";
import type { Interval } from "../../base/collections/rangeTree.ts";
import { sortedLoad } from "./loadScreen.ts";
import type { Row, View } from "./screen.ts";

/** Unknown numbers are null. The load is missing if no member reports it, as with etcd. */
export function jsonLine({ rows, alarms, load: merged }: View, sortBy: string): string {
  const load = merged && sortedLoad(merged, sortBy);
  const indexMax = maxOf([0, ...rows.map(({ status }) => status?.index ?? 0)]);
  const update = {
    members: rows.map((row) => memberFields(row, indexMax)),
    alarms,
    ...(load && {
      ...load,
      prefixes: load.prefixes.map((row) => ({ ...row, prefix: formatKey(row.prefix) })),
      slowest: load.slowest.map(withKeyFields),
      lagging: load.lagging.map(withKeyFields),
    }),
  };

  const rounded = (_name: string, value: unknown): unknown =>
    typeof value === "number" && !Number.isInteger(value) ? Math.round(value * 100) / 100 : value;
  return JSON.stringify(update, rounded);
}

function memberFields(row: Row, indexMax: number): object {
  if (row.status === undefined) return { endpoint: row.endpoint, errors: [row.reason] };

  const { id, samples: _, load, ...status } = row.status;
  return {
    id: hexId(id),
    ...status,
    reportsLoad: load !== undefined,
    lag: Math.max(0, indexMax - status.applied),
    callsPerSec: row.trend.perSec("grpc_server_handled_total"),
  };
}

const formatKey = (key: string): string => keyText(fromLatin1(key));

/** `key` and `rangeEnd` have the meaning that they have in etcd's requests. */
function withKeyFields({ keys, ...fields }: { readonly keys: Interval | undefined }): object {
  if (keys === undefined) return fields;

  const { from, to = "\0" } = keys;
  const isSingleKey = keys.to === `${from}\0`;
  if (isSingleKey) return { ...fields, key: formatKey(from) };
  return { ...fields, key: formatKey(from), rangeEnd: formatKey(to) };
}
