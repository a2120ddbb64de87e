// The routes of the dashboard. Their code is loaded at the first request, not at startup.

import type { MethodTable, StreamHandler, UnaryCall } from "../../api/call.ts";
import { activityPath, dashboardFiles, dashboardPaths } from "../../api/dashboardPaths.ts";
import { EtcdError, errTooManyRequests, StatusCode } from "../../base/errors.ts";
import type { Log } from "../../base/ports.ts";
import type { DashboardAction } from "../../protocol/faultActions.ts";
import type { ActiveFaults } from "../../protocol/inspect/protocol.ts";
import type { UpgradeHandler } from "../http/http1.ts";
import type { Page } from "../http/server.ts";
import { reject } from "../http/webSockets.ts";
import type { Site, SiteParts } from "../inspect/site.ts";
import type { ClientSocketServer } from "../listener/clientSocketServer.ts";
import type { ActionOutcome, FromMember } from "./control.ts";

const errPageRequest = new EtcdError(StatusCode.permissionDenied, "a web page must use /ui/ws");
const errNotLoaded = new EtcdError(StatusCode.unavailable, "the member cannot load the dashboard");
/** The limit of actions that wait for the main thread. */
const pendingActionsMax = 256;

export interface DashboardRoutesParts extends Omit<SiteParts, "requestAction"> {
  readonly log: Log;
  /** Opens a listener for WebSockets of all origins that serves these methods. */
  readonly openSockets: (methods: Site["methods"]) => ClientSocketServer;
  /** Sends a message to the main thread. It is undefined unless that thread runs all members. */
  readonly post: ((message: FromMember) => void) | undefined;
}

export class DashboardRoutes {
  readonly #parts: DashboardRoutesParts;
  readonly #pendingActions = new Map<number, (outcome: ActionOutcome) => void>();
  readonly #activityStreams = new Set<StreamHandler>();
  #site: Promise<Site> | undefined;
  #sockets: ClientSocketServer | undefined;
  #isClosed = false;
  #lastRequestId = 0;

  constructor(parts: DashboardRoutesParts) {
    this.#parts = parts;
  }

  get pages(): ReadonlyMap<string, Page> {
    const createPage =
      (name: string): Page =>
      (request, reply) =>
        this.#withSite(
          (site) => site.serve(name, request, reply),
          () => reply.abort(),
        );

    return new Map<string, Page>([
      ["/ui", (_request, reply) => reply.respond(302, [["Location", "ui/"]], "")],
      ["/ui/", createPage("index.html")],
      ...dashboardFiles.map((name) => [`/ui/${name}`, createPage(name)] as const),
    ]);
  }

  get upgrades(): ReadonlyMap<string, UpgradeHandler> {
    const upgrade: UpgradeHandler = (request, socket, head) => {
      const accept = (site: Site): void => {
        this.#sockets ??= this.#parts.openSockets(site.methods);
        if (site.admits(request)) this.#sockets.accept(request, socket, head);
        else reject(socket, "403 Forbidden");
      };
      this.#withSite(accept, () => socket.destroy());
    };
    return new Map([["/ui/ws", upgrade]]);
  }

  /** Adds the dashboard's own methods for `quorlet ui`. They are served over gRPC in every mode. */
  withInspectMethods(methods: MethodTable): MethodTable {
    const unary = new Map(methods.unary);
    for (const path of [...dashboardPaths.reads, ...dashboardPaths.writes]) {
      if (unary.has(path)) continue;
      unary.set(path, (call, message) => {
        const kept = Buffer.from(message);
        this.#forCall(call, (site) => site.methods.unary.get(path)?.(call, kept));
      });
    }

    const stream = new Map(methods.stream).set(activityPath, (call) => {
      let handler: StreamHandler | undefined;
      this.#forCall(call, (site) => {
        handler = site.methods.stream.get(activityPath)?.(call);
        if (handler !== undefined && !call.cancelled) this.#activityStreams.add(handler);
      });
      const onCancel = (): void => {
        if (handler !== undefined && this.#activityStreams.delete(handler)) handler.onCancel();
      };
      return { onMessage() {}, onHalfClose() {}, onDrain() {}, onCancel };
    });

    return { unary, stream };
  }

  /** `--cors` may let a page send gRPC requests, but never opens the dashboard to it. */
  #forCall(
    call: Pick<UnaryCall, "metadata" | "cancelled" | "fail">,
    use: (site: Site) => void,
  ): void {
    if (call.metadata("origin") !== undefined) {
      call.fail(errPageRequest);
    } else {
      this.#withSite(
        (site) => (call.cancelled ? undefined : use(site)),
        () => call.fail(errNotLoaded),
      );
    }
  }

  onOutcome(requestId: number, outcome: ActionOutcome): void {
    this.#pendingActions.get(requestId)?.(outcome);
    this.#pendingActions.delete(requestId);
  }

  close(): void {
    this.#isClosed = true;
    this.#sockets?.close();
    for (const handler of this.#activityStreams) handler.onCancel();
  }

  /**
   * Code that does not load, as after an upgrade under a running process, must not stop the member.
   */
  #withSite(use: (site: Site) => void | Promise<void>, onUnavailable: () => void): void {
    const { post, onInternalError } = this.#parts;
    const requestAction =
      post && ((action: DashboardAction | undefined) => this.#runAction(action));
    this.#site ??= import("../inspect/site.ts").then(
      ({ Site }) => new Site({ ...this.#parts, requestAction }),
    );

    const onMissing = (error: unknown): void => {
      this.#parts.log.warn("failed to load the dashboard", { why: String(error) });
      onUnavailable();
    };
    this.#site
      .then((site) => (this.#isClosed ? onUnavailable() : use(site)), onMissing)
      .catch(onInternalError);
  }

  async #runAction(action: DashboardAction | undefined): Promise<ActiveFaults> {
    if (this.#pendingActions.size >= pendingActionsMax) throw errTooManyRequests;

    const requestId = ++this.#lastRequestId;
    this.#parts.post?.({ kind: "actionRequest", requestId, action });
    const outcome = await new Promise<ActionOutcome>((resolve) =>
      this.#pendingActions.set(requestId, resolve),
    );

    if (outcome.kind === "done") return outcome.faults;

    const { failedPrecondition, deadlineExceeded } = StatusCode;
    const code = outcome.kind === "refused" ? failedPrecondition : deadlineExceeded;
    throw new EtcdError(code, outcome.reason);
  }
}
