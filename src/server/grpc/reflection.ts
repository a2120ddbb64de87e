// gRPC server reflection (v1 and v1alpha), by which tools such as grpcurl discover the services.

import { type MethodTable, noopStreamHandler, type StreamMethod } from "../../api/call.ts";
import { errMalformed, StatusCode } from "../../base/errors.ts";
import { methodProperties } from "../../protocol/methods.ts";
import { descriptorFiles, type FileDescriptor } from "../../protocol/proto/descriptors.ts";
import { Malformed, Reader } from "../../protocol/proto/reader.ts";
import { bytes, integer, message, repeated, string } from "../../protocol/proto/schema.ts";
import { Writer } from "../../protocol/proto/writer.ts";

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
}

const fileList = message({ files: repeated(bytes) });
const serviceList = message({ services: repeated(message({ name: string })) });
const failure = message({ code: integer, text: string });

/** Adds the reflection service to the table. */
export function withReflection(methods: MethodTable): MethodTable {
  const paths = [...methods.unary.keys(), ...methods.stream.keys()];
  const services = [...new Set(paths.map((path) => path.split("/")[1] ?? ""))].sort();
  const writer = new Writer();

  const info: StreamMethod = (call) => {
    // Queries on one stream may need the same files again. As in grpc-go, each is sent only once.
    const sent = new Set<string>();

    function onMessage(encoded: Uint8Array): void {
      const request = decodeRequest(encoded);
      if (request instanceof Malformed) {
        call.fail(errMalformed(request.reason));
        return;
      }

      // The writer fills its buffer backwards. The response begins with the host and the request.
      writeAnswer(writer, request.query, services, sent);
      writer.bytesPresent(0x12, encoded);
      writer.string(0x0a, request.host);

      // The backlog is ignored: responses are small, and a client that reads none gets no window
      // for more queries.
      call.write(writer.finish());
    }

    return { ...noopStreamHandler, onMessage, onHalfClose: () => call.end() };
  };

  const stream = new Map(methods.stream);
  for (const path of reflectionPaths) stream.set(path, info);
  return { unary: methods.unary, stream };
}

/** @param services the full names of the served services. Quorlet's own may have no description. */
function writeAnswer(
  writer: Writer,
  query: Query,
  services: readonly string[],
  sent: Set<string>,
): void {
  if (query.kind === "fileByName") {
    writeFiles(writer, fileNamed(query.text), sent);
  } else if (query.kind === "fileContaining") {
    writeFiles(writer, fileWith(query.text), sent);
  } else if (query.kind === "services") {
    // Clients such as k6 give up if a listed service cannot be described.
    const described = services.filter((name) => fileWith(name) !== undefined);
    serviceList.write(writer, 0x32, { services: described.map((name) => ({ name })) });
  } else if (query.kind === "extensions") {
    // None of these messages can be extended.
    failure.write(writer, 0x3a, { code: StatusCode.notFound, text: `unknown type ${query.text}` });
  } else {
    const text = "invalid MessageRequest: no known request field is set";
    failure.write(writer, 0x3a, { code: StatusCode.invalidArgument, text });
  }
}

function writeFiles(writer: Writer, file: FileDescriptor | undefined, sent: Set<string>): void {
  if (file === undefined) {
    failure.write(writer, 0x3a, { code: StatusCode.notFound, text: "not found" });
    return;
  }

  const files = withImports(file).filter(({ name }) => name === file.name || !sent.has(name));
  for (const { name } of files) sent.add(name);
  fileList.write(writer, 0x22, { files: files.map(({ encoded }) => encoded) });
}

function decodeRequest(encoded: Uint8Array): Request | Malformed {
  const reader = new Reader(encoded);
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

  return reader.fault ?? { host, query };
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
