// What the processes of `serve` and `dev` have in common.
import { StartError } from "../../base/startError.ts";
import type { MemberNotice } from "../../cluster/clusterOptions.ts";
import { findServiceManager } from "../../cluster/serviceManager.ts";
import { GracefulShutdown } from "../../cluster/shutdownSignals.ts";
import { nameProcess } from "../../commandLine/processName.ts";
import { requestLogReopen } from "../../telemetry/reopen.ts";
import { printError, printInfo } from "../output/print.ts";
import type { Server } from "./bootstrap.ts";

/** @throws {StartError} if the working directory was removed before the start. */
export function setUpServerProcess(): Server {
  try {
    // Node keeps the result, so relative paths can still be resolved after a later removal.
    process.cwd();
  } catch (error) {
    const reason = "the working directory no longer exists: change to another directory and retry";
    throw new StartError(reason, { cause: error });
  }

  nameProcess();
  process.on("SIGUSR1", requestLogReopen);
  const manager = findServiceManager(process.env, { onWarning: printError });
  return { manager, shutdown: new GracefulShutdown(manager) };
}

export function printNotice({ name, kind, reason }: MemberNotice): void {
  if (kind === "serving") {
    printInfo(`member ${name} is serving again`);
  } else if (kind === "removed") {
    printError(`member ${name} is no longer in the cluster: ${reason}`);
  } else {
    const state = kind === "down" ? "is down" : "has failed and will not be restarted";
    printError(`member ${name} ${state}: ${reason}`);
  }
}
