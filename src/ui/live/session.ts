// One user's view of a cluster: the connections and the state that they reported.

import { signal } from "@preact/signals";
import { errorMessage } from "../../base/builtins.ts";
import {
  errAuthFailed,
  errInvalidAuthToken,
  errPermissionDenied,
  errUserEmpty,
} from "../../base/errors.ts";
import { explainCallError } from "../../client/callError.ts";
import { Client } from "../../client/client.ts";
import type { Credentials } from "../../client/connection/channel.ts";
import { pause } from "../../client/connection/retry.ts";
import { differenceSentences } from "../../protocol/agreementText.ts";
import { type ClusterIds, differ } from "../../protocol/clusterIds.ts";
import type { DashboardAction } from "../../protocol/faultActions.ts";
import { describeConflict } from "../../protocol/historyConflict.ts";
import {
  type ActiveFaults,
  type ActivitySample,
  type CallName,
  type Hello,
  type MemberDirectoryEntry,
  type RequestOf,
  type ResponseOf,
  sampleMs,
} from "../../protocol/inspect/protocol.ts";
import type { Id, SceneMember } from "../../protocol/inspect/scene.ts";
import { refreshMs } from "../kit/tasks.ts";
import { History, nowMs } from "./history.ts";
import { inspect } from "./inspect.ts";
import { Links } from "./links.ts";
import type { MemberLink } from "./memberLink.ts";
import { chooseListing, memberState } from "./memberState.ts";
import { WritableKeys } from "./permissions.ts";
import { SampleLoad } from "./sampleLoad.ts";

export interface ViewProps {
  readonly session: Session;
  /** See Route. */
  readonly subject: string;
}

/** A gateway leads the page to another member within this time. */
const homeSilenceMsMax = 3_000;

const byName = new Intl.Collator("en", { numeric: true });

/** A member has no name before its first start, and is listed last. */
function compareMembers(a: MemberDirectoryEntry, b: MemberDirectoryEntry): number {
  if (a.name && !b.name) return -1;
  if (!a.name && b.name) return 1;
  return byName.compare(a.name, b.name);
}

export class Session {
  /** The phase is "rejected" while the cluster rejects the credentials of `quorlet ui`. */
  readonly phase = signal<"connecting" | "needsLogin" | "rejected" | "open">("connecting");
  /** Why the last attempt to connect failed. */
  readonly connectionError = signal("");
  readonly hello = signal<Hello | undefined>(undefined);
  readonly isRoot = signal(false);
  readonly alarms = signal<readonly string[]>([]);
  readonly noSpaceRaisers = signal<readonly Id[]>([]);
  readonly corruptMembers = signal<readonly Id[]>([]);
  /** Names the members whose data differ. */
  readonly differences = signal("");
  /** Describes the histories that accept writes, if there are several. */
  readonly conflict = signal("");
  readonly historyId = signal<string | undefined>(undefined);
  readonly slowedClients = signal<readonly { member: string; client: string; reason: string }[]>(
    [],
  );
  /** Why this page would reach more members after a reload. */
  readonly reloadReason = signal<"newMember" | "otherCluster" | undefined>(undefined);
  /** While this page could not be reloaded, the address of one that could. */
  readonly runningAt = signal<string | undefined>(undefined);

  readonly history = new History();
  readonly links: Links;
  readonly client: Client;
  readonly sampleLoad: SampleLoad;

  readonly #closing = new AbortController();
  readonly #timer = setInterval(() => this.#addScene(), sampleMs);
  readonly #loginErrors: readonly Error[];
  /** The cluster to which the user has logged in. */
  #trusted: ClusterIds | undefined;
  /** The permissions of a user other than root. */
  readonly #granted = signal(WritableKeys.none);
  #directory: readonly MemberDirectoryEntry[] = [];
  /** The sample from which `#directory` and the alarms were taken. */
  #listing: ActivitySample | undefined;
  #hasSample = false;
  /** The links whose last attempt has failed because of the credentials of `quorlet ui`. */
  readonly #rejectedLinks = new Set<MemberLink>();
  /** The members that an earlier session knew, until this one has its own list. */
  #formerDirectory: readonly MemberDirectoryEntry[] = [];
  #activeFaults: ActiveFaults = { down: [], paused: [], cuts: [] };

  /** @param former the session whose login this one repeats. */
  constructor(credentials: Credentials | undefined, former?: Session) {
    const loginErrors = [errUserEmpty, errAuthFailed];
    // These two mean that the name in the client certificate is not a user.
    if (!credentials) loginErrors.push(errInvalidAuthToken, errPermissionDenied);
    this.#loginErrors = loginErrors;

    this.links = new Links(credentials, {
      trusts: (ids) => this.#trusts(ids),
      onHello: (hello) => this.#onHello(hello),
      onSample: (sample, link) => {
        this.#onAccepted(link);
        // Two addresses may lead to one member, whose work must count once.
        if (this.links.of(link.id ?? "") === link) this.#onSample(sample);
      },
      onError: (error, link) => this.#onError(errorMessage(error), link),
    });
    if (credentials && former) this.#continueFrom(former);
    this.client = new Client(this.links);
    this.sampleLoad = new SampleLoad(this.client, this.history);

    // The content security policy allows only the members that existed when the page was loaded.
    const onBlocked = ({ blockedURI }: SecurityPolicyViolationEvent): void => {
      if (blockedURI.startsWith("ws")) this.reloadReason.value = "newMember";
    };
    addEventListener("securitypolicyviolation", onBlocked, { signal: this.#closing.signal });
  }

  /** The keys that both the dashboard's mode and the user's permissions allow it to write. */
  get writable(): WritableKeys {
    if (!this.hello.value?.mayWrite) return WritableKeys.none;
    return this.isRoot.value ? WritableKeys.all : this.#granted.value;
  }

  /** Whether one process runs all members, as in `quorlet dev`, and the page may write. */
  get isDevelopment(): boolean {
    return this.hello.value?.mayWrite === true && this.hello.value.hasFaults;
  }

  get directory(): readonly MemberDirectoryEntry[] {
    return this.#directory;
  }

  /** Whether the cluster has ever accepted this session's user. */
  get wasOpen(): boolean {
    return this.#hasSample;
  }

  /** Whether the process that injects faults runs this member, unlike one of `member add`. */
  hasThread({ id, isUnstarted }: SceneMember): boolean {
    return this.#activeFaults.members?.some((member) => member.id === id) ?? !isUnstarted;
  }

  request<Name extends CallName>(name: Name, request: RequestOf<Name>): Promise<ResponseOf<Name>> {
    return inspect(this.links, name, request);
  }

  /** Uses a member that will still be able to respond afterwards. */
  async order(order: DashboardAction): Promise<void> {
    const avoided = [...this.#activeFaults.paused];
    if ("member" in order) avoided.push(order.member);
    try {
      this.#activeFaults = await inspect(this.links.best(avoided).channel, "Order", order);
    } catch (error) {
      throw explainCallError(error, { operation: order.kind, isWrite: true });
    }
  }

  get faultDescriptions(): readonly string[] {
    return this.#activeFaults.descriptions ?? [];
  }

  close(): void {
    clearInterval(this.#timer);
    this.#closing.abort();
    this.sampleLoad.stop();
    this.client.close();
  }

  /** The member that served the page may be cut off, so the login must reach the others too. */
  #continueFrom(former: Session): void {
    if (former.#trusted === undefined) return;

    this.#trusted = former.#trusted;
    this.#formerDirectory = former.wasOpen ? former.#directory : former.#formerDirectory;
    this.links.follow(this.#formerDirectory, false);
  }

  /** Two clusters with the same flags have the same cluster ID, so the history counts too. */
  #trusts(ids: ClusterIds): boolean {
    const trusted = this.#trusted ?? ids;
    // A member that has never had a quorum has no history ID, and could belong to any cluster.
    const lacksHistory = ids.historyId === undefined && trusted.historyId !== undefined;
    const isSame = !differ(trusted, ids) && !lacksHistory;

    if (isSame) this.#trusted = ids;
    else this.#onOtherCluster();
    return isSame;
  }

  #onHello(hello: Hello): boolean {
    const { clusterId } = this.hello.value ?? hello;
    if (hello.clusterId === clusterId) this.hello.value = hello;
    else this.#onOtherCluster();
    return hello.clusterId === clusterId;
  }

  #onOtherCluster(): void {
    if (this.links.newestSample() === undefined) this.reloadReason.value = "otherCluster";
  }

  #onAccepted(link: MemberLink): void {
    this.#rejectedLinks.delete(link);
    if (this.#rejectedLinks.size > 0) return;

    if (link === this.links.home) this.connectionError.value = "";
    if (this.phase.value === "rejected") this.phase.value = "connecting";
  }

  #onSample(sample: ActivitySample): void {
    if (this.phase.value === "rejected") return;
    if (this.reloadReason.value === "otherCluster") this.reloadReason.value = undefined;

    const isFirst = !this.#hasSample;
    this.#hasSample = true;
    this.history.onSample(sample);
    if (isFirst || this.history.isLate) this.#addScene();
    if (this.phase.value === "connecting") this.phase.value = "open";
    if (!isFirst) return;

    void this.#followPermissions();
    if (this.hello.value?.hasFaults) void this.#followFaults();
  }

  #onError(message: string, link: MemberLink): void {
    const isHome = link === this.links.home;
    if (isHome) this.connectionError.value = message;

    this.#rejectedLinks.delete(link);
    if (!this.#loginErrors.some((error) => message.includes(error.message))) return;

    // A quorum has checked the password, whereas a member that is cut off accepts an old token.
    const isWrongPassword = message.includes(errAuthFailed.message);

    // A member responds to Hello without a login, whereas `quorlet ui` logs in first.
    if (this.#isProxy || this.hello.value === undefined) {
      if (!isHome && !isWrongPassword) return;

      this.#rejectedLinks.add(link);
      this.connectionError.value = message;
      this.phase.value = "rejected";
      return;
    }
    // A client certificate identifies its user only to the member that served the page.
    if (!isHome && !isWrongPassword && this.links.home.isResponsive) return;

    this.phase.value = "needsLogin";
    this.sampleLoad.stop("The sample load stopped because the cluster requires a login.");
    this.close();
  }

  async #followPermissions(): Promise<void> {
    const { signal } = this.#closing;
    while (!signal.aborted) {
      if (this.hello.value?.mayWrite && !this.isRoot.value) {
        const list = await this.request("Users", {}).catch(() => undefined);
        if (list !== undefined) this.#granted.value = WritableKeys.of(list);
      }
      await pause(refreshMs, signal);
    }
  }

  /** Other pages, and the program that runs the cluster, cause faults too. */
  async #followFaults(): Promise<void> {
    const { signal } = this.#closing;
    while (!signal.aborted) {
      const known = this.#activeFaults;
      const { channel } = this.links.best(known.paused);
      const reportedFaults = await inspect(channel, "Harm", {}).catch(() => known);
      // The response to an action sent in the meantime is newer.
      if (this.#activeFaults === known) this.#activeFaults = reportedFaults;
      await pause(refreshMs, signal);
    }
  }

  #addScene(): void {
    // The members would only seem to be unreachable.
    if (this.phase.value === "rejected") return;

    const sample = this.links.newestSample();
    if (sample !== undefined) this.#updateFromSample(sample);
    if (this.#directory.length === 0) return;

    this.runningAt.value = this.#findOtherPage();

    const members = this.#directory.map(({ id, name, isLearner }) => ({
      id,
      isLearner,
      name: name || id,
      isUnstarted: name === "",
      ...this.#deriveState(id),
    }));
    this.slowedClients.value = members.flatMap(({ id, name }) =>
      (this.links.of(id)?.sample?.slowedClients ?? []).map((slowed) => ({
        ...slowed,
        member: name,
      })),
    );

    const reports = members.map(({ id, name }) => ({
      id,
      name,
      ...this.links.of(id)?.sample?.agreement,
    }));
    this.conflict.value = describeConflict(reports.flatMap(({ conflict = [] }) => conflict)) ?? "";
    this.differences.value = differenceSentences(reports).join(" ");

    this.history.add({ members, cuts: this.#activeFaults.cuts, alarms: this.alarms.value });
  }

  #updateFromSample(sample: ActivitySample): void {
    const { isRoot, historyId } = sample;
    this.#listing = chooseListing(this.#listing, sample);
    const { roster: directory, alarms, noSpaceRaisers = [], corruptMembers = [] } = this.#listing;

    this.#directory = directory.toSorted(compareMembers);
    this.links.follow(directory, this.#isProxy);
    this.isRoot.value = isRoot;
    this.historyId.value = historyId;
    this.alarms.value = alarms;
    this.noSpaceRaisers.value = noSpaceRaisers;
    this.corruptMembers.value = corruptMembers;
  }

  /** Returns the page of another member, if the address of this page no longer leads to one. */
  #findOtherPage(): string | undefined {
    const { home, responsiveUrl, otherUrls } = this.links;
    const isHomeDown = nowMs() - (home.sampleAtMs ?? 0) > homeSilenceMsMax && !home.isResponsive;
    if (!isHomeDown || this.#isProxy) return undefined;

    // Members admit only the pages of members, so they may run although they seem unreachable.
    const isHomeRemoved = !this.#directory.some(({ id }) => id === home.id);
    return responsiveUrl ?? (isHomeRemoved ? otherUrls[0] : undefined);
  }

  #deriveState(id: Id): Omit<SceneMember, "id" | "name"> {
    const { sample: own, isResponsive = false, electedAtMs, sampleAtMs } = this.links.of(id) ?? {};
    const fault = (["down", "paused"] as const).find((one) => this.#activeFaults[one].includes(id));
    if (fault !== undefined) return { health: fault, raft: own?.raft, lastSeenAtMs: sampleAtMs };

    const state = memberState(id, { own, isResponsive, all: this.links.currentSamples() });
    return isResponsive ? { ...state, electedAtMs } : { ...state, lastSeenAtMs: sampleAtMs };
  }

  get #isProxy(): boolean {
    return this.hello.value?.isProxy === true;
  }
}
