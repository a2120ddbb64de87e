// Serves the dashboard on loopback. Other users of this host and other websites can reach the port,
// so every path starts with a secret token. A cookie would be sent to all ports of the host.
import { randomBytes, timingSafeEqual } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import type { Duplex } from "node:stream";
import type { MethodTable } from "../../api/call.ts";
import { dashboardFiles } from "../../api/dashboardPaths.ts";
import { MemberId, Term } from "../../base/brand.ts";
import type { Id } from "../../protocol/inspect/scene.ts";
import { type Fields, plainType } from "../../server/http/exchange.ts";
import { reject } from "../../server/http/webSockets.ts";
import { sendFile } from "../../server/inspect/files.ts";
import { SiteRules } from "../../server/inspect/siteRules.ts";
import { BatchServer } from "../../server/listener/batchServer.ts";
import { ClientSocketServer } from "../../server/listener/clientSocketServer.ts";

/** A page opens one WebSocket per member, and one more. */
const connectionsMax = 1_024;
/** Any port is accepted, since an SSH tunnel may change it. Other names could be rebound. */
const loopbackHost = /^(127\.0\.0\.1|localhost|\[::1\])(:\d+)?$/;
const socketPath = /^(?:members\/([\da-f]{1,16})\/)?ws$/;
const forbiddenText = "Open the complete URL that quorlet ui printed.\n";

export class DashboardServer {
  readonly #token = randomBytes(24).toString("hex");
  readonly #createMethods: (id: Id | undefined) => MethodTable;
  readonly #http = createServer((request, response) => this.#onRequest(request, response));
  readonly #rules = new SiteRules({ clientUrls: () => [], hostWhitelist: [], addsMembers: false });
  readonly #sessions: BatchServer = new BatchServer({
    self: 1n,
    requestFlush: () => {
      setImmediate(() => this.#sessions.flush());
    },
    onInternalError: (error) => {
      throw error;
    },
  });
  readonly #sockets = new ClientSocketServer({
    attach: (port, limits, request) => {
      const id = socketPath.exec(this.#authorizePath(request) ?? "")?.[1];
      return this.#sessions.attach(port, limits, this.#createMethods(id));
    },
  });

  /** @param createMethods the methods of a WebSocket to one member, or to any. */
  constructor(createMethods: (id: Id | undefined) => MethodTable) {
    this.#createMethods = createMethods;
    // The page learns the real leader from the samples. Its client must send every call at once.
    this.#sessions.notifyLeader(MemberId(1n), Term(1));
    this.#http.maxConnections = connectionsMax;
    this.#http.on("upgrade", (request, socket, head) => this.#onUpgrade(request, socket, head));
  }

  /** @returns the URL of the dashboard. @throws the system's error, such as EADDRINUSE. */
  async listen(port: number): Promise<string> {
    await once(this.#http.listen(port, "127.0.0.1"), "listening");
    return `http://127.0.0.1:${(this.#http.address() as AddressInfo).port}/${this.#token}/`;
  }

  [Symbol.dispose](): void {
    this.#sockets.close();
    this.#sessions.close();
    this.#http.close();
    this.#http.closeAllConnections();
  }

  /** @returns the path after the token; undefined if the request is not authorized. */
  #authorizePath({
    url = "",
    headers: { host = "", origin },
  }: IncomingMessage): string | undefined {
    if (!loopbackHost.test(host) || !URL.canParse(`http://${host}`)) return undefined;
    if (origin !== undefined && origin !== `http://${host}`) return undefined;

    const expected = Buffer.from(`/${this.#token}/`);
    const given = Buffer.from(url).subarray(0, expected.length);
    const hasToken = given.length === expected.length && timingSafeEqual(given, expected);
    return hasToken ? url.slice(expected.length).split("?")[0] : undefined;
  }

  #onRequest(request: IncomingMessage, response: ServerResponse): void {
    const respond = (status: number, fields: Fields, body: string | Buffer): void => {
      response.writeHead(status, Object.fromEntries(fields)).end(body);
    };

    const path = this.#authorizePath(request);
    const name = path === "" ? "index.html" : dashboardFiles.find((file) => file === path);
    if (path === undefined) {
      respond(403, plainType, forbiddenText);
    } else if (name === undefined) {
      respond(404, plainType, "404 page not found\n");
    } else {
      const fields = this.#rules.fields(new URL(`http://${request.headers.host}`));
      const header = (field: string): string | undefined => request.headers[field]?.toString();
      void sendFile({ name, fields }, { header }, { respond });
    }
  }

  #onUpgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    if (socketPath.test(this.#authorizePath(request) ?? "")) {
      this.#sockets.accept(request, socket, head);
    } else {
      reject(socket, "403 Forbidden");
    }
  }
}
