// Asks every thread of this process to reopen its log files after an external rotation.
import { BroadcastChannel } from "node:worker_threads";

const channelName = "quorlet:reopen-logs";

export function requestLogReopen(): void {
  const channel = new BroadcastChannel(channelName);
  channel.postMessage(null);
  channel.close();
}

/** @returns a function that removes the listener. */
export function onLogReopen(listener: () => void): () => void {
  const channel = new BroadcastChannel(channelName);
  channel.onmessage = listener;
  channel.unref();
  return () => channel.close();
}
