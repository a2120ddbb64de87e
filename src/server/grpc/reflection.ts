// gRPC server reflection (v1 and v1alpha), by which tools such as grpcurl discover the services.

import { type EtcdError, errMalformed, StatusCode } from "../../base/errors.ts";
import { methodProperties } from "../../protocol/methods.ts";
import { descriptorFiles, type FileDescriptor } from "../../protocol/proto/descriptors.ts";
import { Malformed, Reader } from "../../protocol/proto/reader.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import type { MethodTable, StreamCall, StreamHandler, StreamMethod } from "../api/call.ts";

/** Both versions use the same messages. */
const reflectionPaths = [...methodProperties.keys()].filter((path) =>
  path.startsWith("/grpc.reflection."),
);

/** The query in a ServerReflectionRequest. */
type Query =
  | { readonly kind: "fileByName"; readonly text: string }
  | { readonly kind: "fileContaining"; readonly text: string }
  | { readonly kind: "services" }
  | { readonly kind: "extensions"; readonly text: string }
  | { readonly kind: "none" };

interface Request {
  readonly host: string;
  readonly query: Query;
  /** The request's bytes, which the response repeats. */
  readonly original: Uint8Array;
}

/** Adds the reflection service to the table. */
export function withReflection(methods: MethodTable): MethodTable {
  const paths = [...methods.unary.keys(), ...methods.stream.keys()];
  const services = new Set(paths.map((path) => path.split("/")[1] ?? ""));
  const { info } = new ReflectionService(new Writer(), services);

  const stream = new Map(methods.stream);
  for (const path of reflectionPaths) stream.set(path, info);
  return { unary: methods.unary, stream };
}

class ReflectionService {
  readonly #writer: Writer;
  /** The full names of the services, sorted. Quorlet's own may have no description. */
  readonly #services: readonly string[];

  /** @param services full names of the services that are served. */
  constructor(writer: Writer, services: Iterable<string>) {
    this.#writer = writer;
    this.#services = [...services].sort();
  }

  readonly info: StreamMethod = (call) => {
    // Queries on one stream may need the same files again. As in grpc-go, each is sent only once.
    const sent = new Set<string>();
    return {
      onMessage: (message) => this.#respond(call, message, sent),
      onHalfClose: () => call.end(),
      onDrain() {},
      onCancel() {},
    } satisfies StreamHandler;
  };

  #respond(call: StreamCall, message: Uint8Array, sent: Set<string>): void {
    const request = decodeRequest(message);
    if (request instanceof Malformed) {
      call.fail(errMalformed(request.reason));
      return;
    }

    // The backlog is ignored: responses are small, and a client that reads none gets no window for
    // more queries.
    call.write(this.#encode(request, sent));
  }

  #encode(request: Request, sent: Set<string>): Uint8Array {
    const { query } = request;
    const writer = this.#writer;
    switch (query.kind) {
      case "fileByName":
        return this.#files(request, fileNamed(query.text), sent);
      case "fileContaining":
        return this.#files(request, fileWith(query.text), sent);
      case "services": {
        const mark = writer.mark();
        // Clients such as k6 give up if a listed service cannot be described.
        const described = this.#services.filter((name) => fileWith(name) !== undefined);
        for (const name of described.toReversed()) {
          const inner = writer.mark();
          writer.string(0x0a, name);
          writer.message(0x0a, inner);
        }
        writer.message(0x32, mark);
        return finish(writer, request);
      }
      case "extensions":
        // None of these messages can be extended.
        return this.#error(request, StatusCode.notFound, `unknown type ${query.text}`);
      case "none":
        return this.#error(
          request,
          StatusCode.invalidArgument,
          "invalid MessageRequest: no known request field is set",
        );
    }
  }

  #files(request: Request, file: FileDescriptor | undefined, sent: Set<string>): Uint8Array {
    if (file === undefined) return this.#error(request, StatusCode.notFound, "not found");

    const writer = this.#writer;
    const mark = writer.mark();
    for (const { name, encoded } of withImports(file).toReversed()) {
      if (sent.has(name) && name !== file.name) continue;
      sent.add(name);
      writer.bytesPresent(0x0a, encoded);
    }
    writer.message(0x22, mark);
    return finish(writer, request);
  }

  #error(request: Request, code: EtcdError["code"], text: string): Uint8Array {
    const writer = this.#writer;
    const mark = writer.mark();
    writer.string(0x12, text);
    writer.integer(0x08, code);
    writer.message(0x3a, mark);
    return finish(writer, request);
  }
}

// Adds the response's first two fields: valid host, original request.
function finish(writer: Writer, { host, original }: Request): Uint8Array {
  writer.bytesPresent(0x12, original);
  writer.string(0x0a, host);
  return writer.finish();
}

function decodeRequest(message: Uint8Array): Request | Malformed {
  const reader = new Reader(message);
  let host = "";
  let query: Query = { kind: "none" };

  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    switch (tag) {
      case 0x0a:
        host = reader.string();
        break;
      case 0x1a:
        query = { kind: "fileByName", text: reader.string() };
        break;
      case 0x22:
        query = { kind: "fileContaining", text: reader.string() };
        break;
      case 0x2a:
        reader.bytes();
        query = { kind: "extensions", text: "extension" };
        break;
      case 0x32:
        query = { kind: "extensions", text: reader.string() };
        break;
      case 0x3a:
        reader.string();
        query = { kind: "services" };
        break;
      default:
        reader.skip(tag, 0);
    }
  }

  return reader.fault ?? { host, query, original: message };
}

function fileNamed(name: string): FileDescriptor | undefined {
  return descriptorFiles().find((file) => file.name === name);
}

function fileWith(symbol: string): FileDescriptor | undefined {
  return descriptorFiles().find(({ symbols }) => symbols.includes(symbol));
}

/** The file and all its imports, imports first. */
function withImports(file: FileDescriptor): readonly FileDescriptor[] {
  const needed = new Map<string, FileDescriptor>();
  const add = (one: FileDescriptor): void => {
    for (const name of one.imports) {
      const imported = fileNamed(name);
      if (imported !== undefined && !needed.has(name)) add(imported);
    }
    needed.set(one.name, one);
  };

  add(file);
  return [...needed.values()];
}
