// Serves Inspect.Stages; see protocol/stages.ts. Only administrators may call it. Since the client
// asks for each report, its credentials are checked again for each.

import {
  type MethodTable,
  noopStreamHandler,
  type StreamCall,
  type StreamHandler,
} from "../../api/call.ts";
import { JsonRequest } from "../../api/jsonRequest.ts";
import { etcdErrorOrRethrow } from "../../api/reads/readDriver.ts";
import { utf8Bytes } from "../../base/bytes.ts";
import { EtcdError, errStopped, errTooManyRequests, StatusCode } from "../../base/errors.ts";
import type { PeerLink } from "../../member/peer/link.ts";
import { type PeerReport, type StagesReport, stagesPath } from "../../protocol/stages.ts";
import { majorityOf } from "../../raft/quorum.ts";
import type { DiskCounters } from "../metrics/diskCounters.ts";
import { type RecorderParts, Recording, StageRecorder } from "./stageRecorder.ts";
import { threadTotals } from "./threadTotals.ts";

/** Each load generator on its own machine needs one. */
export const stageStreamsMax = 32;
/** A stream ends this long after its last request, so that a lost client leaves no cost behind. */
export const stageIdleMsMax = 30_000;
/** A client that asks for more while this much is unsent does not read its reports. */
const backlogBytesMax = 4 << 20;

const errIdle = new EtcdError(
  StatusCode.deadlineExceeded,
  `the recording has ended, because no report was requested for ${stageIdleMsMax / 1000} s`,
);

export interface StageParts extends RecorderParts {
  readonly name: string;
  readonly disk: DiskCounters;
  readonly link: Pick<PeerLink, "route">;
}

export class StageStreams {
  readonly methods: MethodTable = {
    unary: new Map(),
    stream: new Map([[stagesPath, (call) => this.#open(call)]]),
  };
  readonly #parts: StageParts;
  readonly #recorder: StageRecorder;
  /** For each open stream, the function that fails it. */
  readonly #streams = new Set<(error: EtcdError) => void>();

  constructor(parts: StageParts) {
    this.#parts = parts;
    this.#recorder = new StageRecorder(parts);
  }

  close(): void {
    for (const fail of this.#streams) fail(errStopped);
  }

  #open(call: StreamCall): StreamHandler {
    if (this.#streams.size >= stageStreamsMax) {
      call.fail(errTooManyRequests);
      return noopStreamHandler;
    }

    let recording: Recording | undefined;
    let idleTimer: NodeJS.Timeout | undefined;

    /** @returns whether the stream was open. */
    const release = (): boolean => {
      clearTimeout(idleTimer);
      if (recording !== undefined) this.#recorder.remove(recording);
      return this.#streams.delete(fail);
    };
    const fail = (error: EtcdError): void => {
      if (release()) call.fail(error);
    };
    const awaitRequest = (): void => {
      clearTimeout(idleTimer);
      idleTimer = setTimeout(fail, stageIdleMsMax, errIdle).unref();
    };

    const respond = (message: Uint8Array): void => {
      if (call.backlogBytes > backlogBytesMax) throw errTooManyRequests;
      const request = new JsonRequest(message);
      const samplesPerMillion = request.natural("samplesPerMillion");
      recording ??= new Recording(request.pattern("recording"));
      recording.samplesPerMillion = samplesPerMillion;
      this.#recorder.add(recording);

      awaitRequest();
      call.write(utf8Bytes(JSON.stringify(takeReport(recording, this.#parts))));
    };

    this.#streams.add(fail);
    awaitRequest();
    return {
      onMessage: (message) => {
        try {
          if (this.#streams.has(fail)) respond(message);
        } catch (error) {
          fail(etcdErrorOrRethrow(error));
        }
      },
      onHalfClose: () => {
        if (release()) call.end();
      },
      onDrain() {},
      onCancel: release,
    };
  }
}

function takeReport(recording: Recording, parts: StageParts): StagesReport {
  const { member, name, observers, disk, link } = parts;
  const members = member.service.members();
  const peers = members.flatMap(({ id, name, isLearner }): readonly PeerReport[] => {
    const route = id === member.id ? undefined : link.route?.(id);
    return route
      ? [{ name, isLearner, isDirect: route.state === "direct", roundTripMs: route.roundTripMs }]
      : [];
  });
  const roundTripMs = quorumRoundTripMs(peers, members.filter((one) => !one.isLearner).length);

  return {
    id: member.id.toString(16),
    name,
    isLeader: member.service.status().role === "leader",
    samples: recording.samples.splice(0),
    activities: recording.activities.splice(0),
    thread: threadTotals(),
    log: {
      syncs: disk.syncSec.counts.reduce((sum, count) => sum + count, 0),
      syncMs: 1000 * disk.syncSec.sum,
      writeMs: 1000 * disk.writeSec.sum,
    },
    ...(roundTripMs !== undefined && { roundTripMs }),
    peers,
    writeObstacle: member.internals.writeObstacle,
    nowMs: observers.clock.nowMs(),
  };
}

/** A direct link without a measurement, as between threads, counts as the nearest. */
function quorumRoundTripMs(peers: readonly PeerReport[], voters: number): number | undefined {
  const nearestFirst = peers
    .filter((peer) => !peer.isLearner && (peer.isDirect || peer.roundTripMs !== undefined))
    .sort((a, b) => (a.roundTripMs ?? 0) - (b.roundTripMs ?? 0));
  const peersNeeded = majorityOf(voters) - 1;
  return nearestFirst[peersNeeded - 1]?.roundTripMs;
}
