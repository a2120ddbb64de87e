// The command watch: prints changes from any revision on, and optionally runs a program for each.

import type { ClusterConnection } from "../../../admin/connection/clusterConnection.ts";
import { badArguments, ExitCode, Failure } from "../../../admin/failure.ts";
import { stringToBytes } from "../../../admin/text/byteStrings.ts";
import { quoted } from "../../../admin/text/goText.ts";
import { emptyBytes } from "../../../base/bytes.ts";
import { EtcdError, errCompacted, errNoLeader } from "../../../base/errors.ts";
import { isTooLarge } from "../../../client/callError.ts";
import { isLoggedOut } from "../../../client/connection/authChannel.ts";
import type { Channel, ClientStream } from "../../../client/connection/channel.ts";
import { errStreamEnded, isTransient, pause } from "../../../client/connection/retry.ts";
import { prefixEnd } from "../../../client/kv/requests.ts";
import { parsed } from "../../../client/kv/results.ts";
import { readServerStream } from "../../../client/messages.ts";
import { onAbort } from "../../../client/signals.ts";
import { hasLostRevision } from "../../../client/watch/lostRevision.ts";
import { Message } from "../../../protocol/proto/message.ts";
import {
  EventType,
  type WatchCreateRequest,
  type WatchResponse,
} from "../../../protocol/proto/watch.ts";
import { decodeWatchResponse, encodeWatchRequest } from "../../../protocol/proto/watchCodec.ts";
import { Writer } from "../../../protocol/proto/writer.ts";
import { type Call, command } from "../../command.ts";
import {
  type FlagTable,
  type FlagValues,
  type ParsedLine,
  parseFlagValues,
  parseLine,
  UsageError,
  warnOfRepeated,
} from "../../flags/clientSyntax.ts";
import { splitWords } from "../../input/words.ts";
import type { CommandIo } from "../../io/environment.ts";
import { headerLines } from "../../output/fieldLines.ts";
import { keyValueFields, keyValueLines } from "../../output/keyValues.ts";

const watchFlags = {
  interactive: {
    kind: "bool",
    short: "i",
    help: "read watch and progress commands from standard input",
  },
  prefix: { kind: "bool", help: "select all keys that start with the given key" },
  "prev-kv": { kind: "bool", help: "also print the previous key and value" },
  "progress-notify": { kind: "bool", help: "periodically print the current revision" },
  rev: { kind: "integer", help: "revision at which the watch starts" },
} as const satisfies FlagTable;

type WatchFlags = FlagValues<typeof watchFlags>;
type WatchOutput = Pick<Call, "globals" | "print" | "io" | "execute">;

const retryMs = 100;
/** Within this time, an election ends, or the connection moves to a member that has a leader. */
const noLeaderMsMax = 5_000;
const reasonReplaced = "the cluster was replaced or restored, so changes may have been missed";

export const watch = command(watchFlags, async ({ flags, line, io, ...call }) => {
  const { ETCDCTL_WATCH_KEY: key = "", ETCDCTL_WATCH_RANGE_END: end = "" } = io.environment;
  if (key === "" && end !== "") {
    throw badArguments(`ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END=${quoted(end)}`);
  }

  const environmentRange = [key, end].filter((word) => word !== "");
  if (flags.interactive) return await runInteractive(environmentRange, { ...call, io });

  const spec = parseWatch(line, { flags, environmentRange });
  await new Watch(await call.cluster(), spec, { ...call, io }).run();
  throw new Failure("watch is canceled by the server", ExitCode.interrupted);
});

/** The settings of one watch. */
interface WatchSpec {
  readonly create: WatchCreateRequest;
  /** Program to run for each event; empty for none. */
  readonly program: readonly string[];
}

/**
 * @param environmentRange key and end of the range from the environment.
 * @throws {Failure}
 */
function parseWatch(
  { words, afterDashes }: ParsedLine,
  {
    flags,
    environmentRange,
  }: { readonly flags: WatchFlags; readonly environmentRange: readonly string[] },
): WatchSpec {
  if (afterDashes?.length === 0) {
    throw badArguments("bad number of arguments (found separator --, but no commands)");
  }

  const program = afterDashes ?? [];
  const argumentRange = words.slice(0, words.length - program.length);
  if (argumentRange.length > 0 && environmentRange.length > 0) {
    throw badArguments("bad number of arguments (found conflicting environment key)");
  }

  const [key, end, ...more] = environmentRange.length > 0 ? environmentRange : argumentRange;
  if (key === undefined || more.length > 0) throw badArguments("bad number of arguments");
  if (end !== undefined && flags.prefix) {
    throw badArguments("`range_end` and `--prefix` are mutually exclusive");
  }
  return { create: buildCreateRequest(key, end, flags), program };
}

function buildCreateRequest(
  key: string,
  end: string | undefined,
  flags: WatchFlags,
): WatchCreateRequest {
  const first = key === "" && flags.prefix ? "\0" : key;
  const rangeEnd = flags.prefix ? prefixEnd(stringToBytes(key)) : stringToBytes(end ?? "");
  return {
    key: stringToBytes(first),
    rangeEnd: rangeEnd.length === 0 ? emptyBytes : rangeEnd,
    startRevision: Math.max(0, flags.rev),
    progressNotify: flags["progress-notify"],
    filters: [],
    prevKv: flags["prev-kv"],
    watchId: 0,
    fragment: false,
  };
}

class Watch {
  readonly #cluster: ClusterConnection;
  readonly #spec: WatchSpec;
  readonly #output: WatchOutput;

  /** The stream, once a member has created the watch. */
  #stream: ClientStream | undefined;
  #isProgressWanted = false;
  #noLeaderCount = 0;
  #firstNoLeaderMs = 0;
  /** Whether to request fragments, because a message was too large. */
  #wantsFragments = false;
  #nextRevision: number;
  /** A revision that the cluster is known to have reached. */
  #seenRevision = 0;
  /** Aborted if the revisions so far belong to another history, and when the watch ends. */
  readonly #history = new AbortController();

  constructor(cluster: ClusterConnection, spec: WatchSpec, output: WatchOutput) {
    this.#cluster = cluster;
    this.#spec = spec;
    this.#output = output;
    this.#nextRevision = spec.create.startRevision;
  }

  /** Continues on another member after a lost connection. Ends if a member refuses the watch. */
  async run(): Promise<void> {
    const channel = await this.#cluster.connect();
    const stopListening = onAbort(channel.historySignal, () => this.#history.abort());
    try {
      await this.#resumeUntilEnd(channel);
    } finally {
      stopListening();
      this.#history.abort();
    }
  }

  async #resumeUntilEnd(channel: Channel): Promise<void> {
    for (;;) {
      try {
        await this.#listen(channel);
        return;
      } catch (error) {
        if (!(error instanceof EtcdError)) throw error;
        if (channel.closed) return;
        if (isTooLarge(error) && !this.#wantsFragments) {
          this.#wantsFragments = true;
          continue;
        }

        const isReplaced = this.#history.signal.aborted;
        if (isReplaced || !isTransient(error) || this.#hasLostLeader(error)) {
          const reason = isReplaced ? reasonReplaced : error.message;
          this.#output.io.writeError(`watch was canceled (${reason})`);
          return;
        }
        await pause(retryMs, undefined);
      }
    }
  }

  /** As in etcdctl, the watch ends without a leader, but every endpoint is tried first. */
  #hasLostLeader(error: EtcdError): boolean {
    if (error.message !== errNoLeader.message) return false;

    if (this.#noLeaderCount === 0) this.#firstNoLeaderMs = performance.now();
    this.#noLeaderCount++;
    const hasTriedAll = this.#noLeaderCount >= this.#cluster.endpoints.length;
    return hasTriedAll && performance.now() - this.#firstNoLeaderMs >= noLeaderMsMax;
  }

  /** Requests the current revision of the watch. */
  requestProgress(): void {
    if (this.#stream === undefined) this.#isProgressWanted = true;
    else this.#stream.send(encodeWatchRequest(new Writer(), { kind: "progress" }));
  }

  async #listen(channel: Channel): Promise<void> {
    this.#stream = undefined;
    const create = {
      ...this.#spec.create,
      startRevision: this.#nextRevision,
      fragment: this.#wantsFragments,
    };
    const fragments: Uint8Array[] = [];
    let stream: ClientStream | undefined;
    const responses = readServerStream(channel, {
      path: "/etcdserverpb.Watch/Watch",
      request: encodeWatchRequest(new Writer(), { kind: "create", create }),
      options: { followsLeader: true, signal: this.#history.signal },
      onOpen: (opened) => {
        stream = opened;
      },
    });

    for await (const bytes of responses) {
      const response = parsed(decodeWatchResponse(bytes));
      const { created, canceled, header, events } = response;
      if (canceled && channel.logInAgain && isLoggedOut(response.cancelReason)) {
        channel.logInAgain();
        break;
      }

      // A revision is printed only when it is complete, so that no event is printed twice.
      if (response.fragment) {
        fragments.push(bytes);
        continue;
      }

      if (created && !canceled) {
        this.#noLeaderCount = 0;
        if (header.revision < this.#seenRevision) await this.#checkSeenRevision(channel);
        // etcd's gRPC proxy may confirm a watch with its start revision, even one in the future.
        if (header.revision !== this.#nextRevision) this.#onSeen(header.revision);
        // Record the revision, so that changes during a lost connection are printed as well.
        if (this.#nextRevision === 0) this.#nextRevision = header.revision + 1;
        this.#stream = stream;
        if (this.#isProgressWanted) this.requestProgress();
        this.#isProgressWanted = false;
        continue;
      }

      if (canceled) {
        this.#output.io.writeError(`watch was canceled (${describeCancellation(response)})`);
      } else {
        for (const each of fragments.splice(0)) {
          await this.#print(parsed(decodeWatchResponse(each)), each);
        }
      }
      await this.#print(response, bytes);
      if (canceled) return;
      this.#nextRevision = (events.at(-1)?.kv?.modRevision ?? header.revision) + 1;
      this.#onSeen(this.#nextRevision - 1);
    }
    throw errStreamEnded;
  }

  #onSeen(revision: number): void {
    this.#seenRevision = Math.max(this.#seenRevision, revision);
  }

  async #checkSeenRevision(channel: Channel): Promise<void> {
    const seen = { key: this.#spec.create.key, revision: this.#seenRevision };
    if (!(await hasLostRevision(channel, seen, this.#history.signal))) return;

    this.#history.abort();
    throw errStreamEnded;
  }

  async #print(response: WatchResponse, bytes: Uint8Array): Promise<void> {
    const { io, print, globals } = this.#output;
    const { header, events, canceled, compactRevision } = response;
    if (events.length === 0 && !canceled) io.write(`progress notify: ${header.revision}\n`);

    const style = globals();
    await print({
      simple: () =>
        events.flatMap(({ type, kv, prevKv }) => [
          nameOf(type),
          ...(prevKv ? keyValueLines(prevKv, style) : []),
          ...(kv ? keyValueLines(kv, style) : []),
        ]),
      fields: () => [
        ...headerLines(header),
        ...events.flatMap(({ type, kv, prevKv }) => [
          `"Type" : ${nameOf(type)}`,
          ...(prevKv ? keyValueFields(prevKv, "Prev") : []),
          ...(kv ? keyValueFields(kv) : []),
        ]),
      ],
      json: () => {
        const message = Message.decode("etcdserverpb.WatchResponse", bytes);
        return {
          Header: message.part("header"),
          Events: message.parts("events"),
          CompactRevision: compactRevision,
          Canceled: canceled,
          Created: false,
        };
      },
      encoded: { type: "etcdserverpb.WatchResponse", bytes },
    });

    const { program } = this.#spec;
    if (program.length === 0) return;
    for (const { type, kv } of events) {
      const failure = await this.#output
        .execute(program, {
          ETCD_WATCH_REVISION: `${header.revision}`,
          ETCD_WATCH_EVENT_TYPE: quoted(nameOf(type)),
          ETCD_WATCH_KEY: quoted(kv?.key ?? emptyBytes),
          ETCD_WATCH_VALUE: quoted(kv?.value ?? emptyBytes),
        })
        .catch((error: unknown) => error);
      if (!(failure instanceof Failure)) continue;

      const shown = program.map(quoted).join(" ");
      io.writeError(`command [${shown}] error (${failure.message})`);
      throw new Failure("", ExitCode.error);
    }
  }
}

const nameOf = (type: number): string => (type === EventType.delete ? "DELETE" : "PUT");

function describeCancellation({ compactRevision, cancelReason }: WatchResponse): string {
  if (compactRevision > 0) return errCompacted.message;
  return cancelReason || "etcdserver: mvcc: required revision is a future revision";
}

/** Reads lines from the user. Each starts a watch, or requests the progress of all watches. */
async function runInteractive(
  environmentRange: readonly string[],
  call: WatchOutput & Pick<Call, "cluster">,
): Promise<void> {
  const { io } = call;
  const cluster = await call.cluster();
  const watches: Watch[] = [];
  let fail: (error: unknown) => void = () => {};
  const failure = new Promise<never>((_, reject) => {
    fail = reject;
  });

  for (;;) {
    const line = (await Promise.race([io.readLine(), failure]))?.replace(/\n$/, "");
    if (line === undefined) {
      throw new Failure("error reading watch request line: EOF", ExitCode.invalidInput);
    }

    const [first, ...args] = splitWords(line);
    if (first === undefined) {
      io.writeError(`Invalid command: ${line} (watch and progress supported)`);
    } else if (first === "progress") {
      for (const watch of watches) watch.requestProgress();
    } else if (first !== "watch") {
      io.writeError(`Invalid command ${line} (only support watch)`);
    } else if (args.length === 0 && environmentRange.length === 0) {
      io.writeError(`Invalid command ${line} (command type or key is not provided)`);
    } else {
      const spec = parseTypedWatch(args, environmentRange, io);
      const watch = new Watch(cluster, spec, call);
      watches.push(watch);
      watch.run().catch(fail);
    }
  }
}

/** @throws {Failure} */
function parseTypedWatch(
  args: readonly string[],
  environmentRange: readonly string[],
  io: CommandIo,
): WatchSpec {
  try {
    const line = parseLine(args, watchFlags);
    warnOfRepeated(line, io.writeError);
    return parseWatch(line, { flags: parseFlagValues(watchFlags, line.given), environmentRange });
  } catch (error) {
    if (error instanceof UsageError) throw badArguments(error.message);
    throw error;
  }
}
