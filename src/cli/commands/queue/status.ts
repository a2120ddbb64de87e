// The command queue status.

import { alignedLines } from "../../../admin/text/columns.ts";
import { command } from "../../command.ts";
import { fieldLine } from "../../output/fieldLines.ts";
import { openQueue, parseQueueName } from "./openQueue.ts";

export const status = command({}, async (call) => {
  const name = parseQueueName(call, "queue status takes the name of a queue", 1);

  const callQueue = await openQueue(call, name, ["simple", "json", "fields", "table"]);
  const counts = await callQueue((queue, wait) => queue.counts(wait));

  const figures = [
    { title: "WAITING", field: "Waiting", count: counts.waiting },
    { title: "ACTIVE", field: "Active", count: counts.active },
    { title: "DELAYED", field: "Delayed", count: counts.delayed },
    { title: "FAILED", field: "Failed", count: counts.failed },
    { title: "INVALID", field: "Invalid", count: counts.invalid },
    { title: "IDLE WORKERS", field: "IdleWorkers", count: counts.idleWorkers },
  ];
  const head = figures.map(({ title }) => title);
  const numbers = figures.map(({ count }) => `${count}`);
  await call.print({
    simple: () => alignedLines([head, numbers], Infinity),
    table: () => ({ head, rows: [numbers] }),
    fields: () => figures.map(({ field, count }) => fieldLine(field, count)),
    json: () => ({ ...counts }),
  });
});
