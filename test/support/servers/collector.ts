// An OTLP/gRPC receiver on loopback. It decodes exports with the code that OpenTelemetry generated
// from the protocol's definitions.
import { createRequire } from "node:module";
import { promisify } from "node:util";
import { Server, ServerCredentials, type sendUnaryData } from "@grpc/grpc-js";
import { retryTransient } from "../turns.ts";

const { ExportTraceServiceRequest } = createRequire(import.meta.url)(
  "otlp-definitions/build/src/generated/root.js",
).opentelemetry.proto.collector.trace.v1;

type Attributes = Readonly<Record<string, unknown>>;

export interface CollectedSpan {
  readonly name: string;
  readonly kind: string;
  /** The ids are hexadecimal; `parentId` is empty for a root. */
  readonly traceId: string;
  readonly id: string;
  readonly parentId: string;
  readonly traceState: string;
  readonly startNs: bigint;
  readonly endNs: bigint;
  readonly isError: boolean;
  readonly attributes: Attributes;
  readonly resource: Attributes;
}

type KeyValues = readonly { readonly key: string; readonly value: Attributes }[];

interface DecodedSpan extends Readonly<Record<"traceId" | "spanId" | "name" | "kind", string>> {
  readonly parentSpanId?: string;
  readonly traceState?: string;
  readonly startTimeUnixNano: string;
  readonly endTimeUnixNano: string;
  readonly status?: { readonly code?: string };
  readonly attributes?: KeyValues;
}

interface DecodedExport {
  readonly resourceSpans: readonly {
    readonly resource: { readonly attributes: KeyValues };
    readonly scopeSpans: readonly { readonly spans: readonly DecodedSpan[] }[];
  }[];
}

export class Collector implements Disposable {
  readonly spans: CollectedSpan[] = [];
  /** `host:port`. */
  address = "";
  /** Makes it accept exports without responding. */
  isHanging = false;
  readonly #server = new Server();

  static async start(port = 0): Promise<Collector> {
    const collector = new Collector();
    const server = collector.#server;
    const path = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
    const asIs = (bytes: Buffer): Buffer => bytes;
    const onExport = ({ request }: { request: Buffer }, respond: sendUnaryData<Buffer>): void => {
      collector.spans.push(...spansOf(ExportTraceServiceRequest.decode(request).toJSON()));
      if (!collector.isHanging) respond(null, Buffer.alloc(0));
    };
    server.register(path, onExport, asIs, asIs, "unary");
    const bind = promisify(server.bindAsync.bind(server));
    collector.address = `127.0.0.1:${await bind(`127.0.0.1:${port}`, ServerCredentials.createInsecure())}`;
    return collector;
  }

  /** Waits for the server span of a trace. @returns that span, and its children in order. */
  trace(traceId: string): Promise<{ span: CollectedSpan; children: readonly CollectedSpan[] }> {
    return retryTransient(() => {
      const span = this.spans.find((s) => s.traceId === traceId && s.kind === "SPAN_KIND_SERVER");
      if (span === undefined) throw new Error(`${this.spans.length} other spans`);
      return { span, children: this.spans.filter(({ parentId }) => parentId === span.id) };
    }, `the collector receives trace ${traceId}`);
  }

  [Symbol.dispose](): void {
    this.#server.forceShutdown();
  }
}

const hex = (base64 = ""): string => Buffer.from(base64, "base64").toString("hex");

const attributesOf = (pairs: KeyValues = []): Attributes =>
  Object.fromEntries(pairs.map(({ key, value }) => [key, Object.values(value)[0]]));

function spansOf({ resourceSpans }: DecodedExport): readonly CollectedSpan[] {
  return resourceSpans.flatMap(({ resource, scopeSpans }) =>
    scopeSpans
      .flatMap(({ spans }) => spans)
      .map((span) => ({
        name: span.name,
        kind: span.kind,
        traceId: hex(span.traceId),
        id: hex(span.spanId),
        parentId: hex(span.parentSpanId),
        traceState: span.traceState ?? "",
        startNs: BigInt(span.startTimeUnixNano),
        endNs: BigInt(span.endTimeUnixNano),
        isError: span.status?.code === "STATUS_CODE_ERROR",
        attributes: attributesOf(span.attributes),
        resource: attributesOf(resource.attributes),
      })),
  );
}
