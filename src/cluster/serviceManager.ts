// Reports the start and end of this process to systemd, which waits for that with Type=notify.
//
// systemd listens on a unix datagram socket, while Node only supports unix stream sockets, so an
// external program sends the messages. Systems with systemd have systemd-notify. Containers to
// which podman passes the socket rarely do, but often have perl.
import { execFile } from "node:child_process";
import { type EachSecond, systemSeconds } from "./waiters.ts";

/** The start of a ready member's status, for which `init` and `join` wait. */
export const servingStatus = "serving clients";

/** The process requests more time at least this often, even without progress. */
export const extendEverySec = 15;
/** How long systemd waits for the next request. A machine under load may send it late. */
const extendByUsec = 60_000_000;
/** The longest time for which the last message may delay the exit. */
const finalMessageMsMax = 1_000;
const sendMsMax = 10_000;

/**
 * Runs a program.
 * @returns why it failed; undefined if it succeeded.
 */
export type RunProgram = (
  program: string,
  args: readonly string[],
) => Promise<"missing" | Error | undefined>;

export interface ServiceManagerParts {
  /** Receives problems that a person has to fix. */
  readonly onWarning: (line: string) => void;
  readonly run?: RunProgram;
  readonly eachSecond?: EachSecond;
}

const perlScript = `
use Socket;
my $to = $ENV{NOTIFY_SOCKET};
$to =~ s/^@/\\0/;
socket(my $socket, PF_UNIX, SOCK_DGRAM, 0) or die "$!\\n";
defined send($socket, join("\\n", @ARGV), 0, pack_sockaddr_un($to)) or die "$!\\n";
`;

const senders: readonly (readonly [program: string, ...args: string[]])[] = [
  ["systemd-notify"],
  ["perl", "-e", perlScript],
];

/** @returns undefined if systemd does not wait for messages. */
export function findServiceManager(
  environment: NodeJS.ProcessEnv,
  parts: ServiceManagerParts,
): ServiceManager | undefined {
  return environment.NOTIFY_SOCKET ? new ServiceManager(parts) : undefined;
}

export class ServiceManager {
  readonly #onWarning: (line: string) => void;
  readonly #run: RunProgram;
  readonly #stopExtending: () => void;
  /** Unsent values by name; newer ones replace older ones. */
  readonly #unsent = new Map<string, string | number>();
  #secondsSinceLastMessage = 0;
  #sending: Promise<void> | undefined;
  #hasWarned = false;

  /** Extends systemd's time limit for the start until `ready`. */
  constructor(parts: ServiceManagerParts) {
    const { onWarning, run = runProgram, eachSecond = systemSeconds } = parts;
    this.#onWarning = onWarning;
    this.#run = run;
    this.#stopExtending = eachSecond(() => {
      this.#secondsSinceLastMessage++;
      if (this.#secondsSinceLastMessage >= extendEverySec) this.#extend();
    });
  }

  /** Reports the progress of the startup, and requests more time. */
  starting(status: string): void {
    this.#extend({ STATUS: status });
  }

  /** Tells systemd that the process is ready. Later calls only change the status. */
  ready(status: string): void {
    this.#stopExtending();
    this.#notify({ READY: 1, STATUS: status });
  }

  /**
   * Resolves when the message was sent, or after `finalMessageMsMax`, so that the process can end.
   */
  async stopping(): Promise<void> {
    this.#stopExtending();
    this.#notify({ STOPPING: 1, STATUS: "stops" });

    const { promise: late, resolve } = Promise.withResolvers<void>();
    const timer = setTimeout(resolve, finalMessageMsMax);
    await Promise.race([this.#sending, late]);
    clearTimeout(timer);
  }

  #extend(unsent: Readonly<Record<string, string>> = {}): void {
    this.#secondsSinceLastMessage = 0;
    this.#notify({ EXTEND_TIMEOUT_USEC: extendByUsec, ...unsent });
  }

  #notify(unsent: Readonly<Record<string, string | number>>): void {
    for (const [name, value] of Object.entries(unsent)) this.#unsent.set(name, value);
    this.#sending ??= this.#send();
  }

  /** Runs one program at a time, so that messages stay in order. */
  async #send(): Promise<void> {
    while (this.#unsent.size > 0) {
      const lines = [...this.#unsent].map(([name, value]) => `${name}=${value}`);
      this.#unsent.clear();
      const reason = await this.#sendLines(lines);
      if (reason === undefined || this.#hasWarned) continue;

      this.#hasWarned = true;
      this.#onWarning(reason);
    }
    this.#sending = undefined;
  }

  /** @returns a problem that a person has to fix. */
  async #sendLines(lines: readonly string[]): Promise<string | undefined> {
    for (const [program, ...args] of senders) {
      const failure = await this.#run(program, [...args, ...lines]);
      if (failure === "missing") continue;
      // The sender cannot see whether NotifyAccess admits the message. If not, systemd logs that.
      return failure && `cannot notify systemd of readiness: ${failure.message}`;
    }
    return "cannot notify systemd of readiness: neither systemd-notify nor perl is installed; use Type=exec";
  }
}

const runProgram: RunProgram = (program, args) =>
  new Promise((resolve) => {
    execFile(program, args, { timeout: sendMsMax }, (error, _, stderr) => {
      if (error === null) resolve(undefined);
      else if (error.code === "ENOENT") resolve("missing");
      else resolve(new Error(stderr.trim() || "timed out"));
    });
  });
