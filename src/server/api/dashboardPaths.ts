// The methods and files of the dashboard. A member routes them without loading its modules.
import { usagePath } from "../../protocol/usage/report.ts";
import type { CallName } from "../inspect/protocol.ts";

export const activityPath = "/quorlet.Inspect/Activity";

const queries: readonly CallName[] = [
  "Hello",
  "List",
  "Search",
  "History",
  "Leases",
  "Queues",
  "Watchers",
  "Load",
  "Users",
  "Harm",
];

/** The methods that the page calls, besides Authenticate. */
export const dashboardPaths = {
  reads: [
    "/etcdserverpb.KV/Range",
    "/etcdserverpb.Lease/LeaseTimeToLive",
    "/grpc.health.v1.Health/Check",
    ...queries.map((name) => `/quorlet.Inspect/${name}`),
  ],
  writes: [
    "/etcdserverpb.KV/Put",
    "/etcdserverpb.KV/Txn",
    "/etcdserverpb.Lease/LeaseRevoke",
    "/quorlet.Inspect/Order",
  ],
  streams: ["/etcdserverpb.KV/RangeStream", "/etcdserverpb.Watch/Watch", usagePath, activityPath],
} as const;

/** The files of the page, besides index.html. */
export const dashboardFiles = ["page.js", "page.css", "simulator.js", "icon.svg"];
