// Base classes for calls that delegate to another call, and observe or change a part of it.

import { type EtcdError, errCanceled } from "../base/errors.ts";
import type { CapacityWaiter } from "../protocol/memory/responseQueue.ts";
import type {
  CallMetadata,
  StreamCall,
  StreamedParts,
  StreamHandler,
  StreamMethod,
  UnaryCall,
} from "./call.ts";

class CallWrapper<Call extends UnaryCall | StreamCall> implements CallMetadata {
  protected readonly call: Call;

  constructor(call: Call) {
    this.call = call;
  }

  metadata(name: string): string | undefined {
    return this.call.metadata(name);
  }

  commonName(): string | undefined {
    return this.call.commonName?.();
  }

  get isOwner(): boolean {
    return this.call.isOwner === true;
  }

  get address(): string {
    return this.call.address ?? "";
  }

  get connection(): object | undefined {
    return this.call.connection;
  }

  get cancelled(): boolean {
    return this.call.cancelled;
  }
}

export abstract class UnaryWrapper extends CallWrapper<UnaryCall> implements UnaryCall {
  abstract respond(message: Uint8Array): void;
  abstract respondInParts(parts: readonly Uint8Array[], later?: StreamedParts): void;

  get responseBytesMax(): number {
    return this.call.responseBytesMax;
  }

  mustWait(bytes: number, waiter: CapacityWaiter): boolean {
    return this.call.mustWait(bytes, waiter);
  }

  withholdWindow(bytes: number): void {
    this.call.withholdWindow?.(bytes);
  }

  remainingMs(): number {
    return this.call.remainingMs?.() ?? Number.POSITIVE_INFINITY;
  }

  onAdmitted(): void {
    this.call.onAdmitted?.();
  }

  onCancel(listener: () => void): void {
    this.call.onCancel(listener);
  }

  fail(error: EtcdError): void {
    this.call.fail(error);
  }
}

/** A wrapper that does not read the response. */
export class ForwardingCall extends UnaryWrapper {
  get takesSharedParts(): boolean {
    return this.call.takesSharedParts === true;
  }

  respond(message: Uint8Array): void {
    this.call.respond(message);
  }

  respondInParts(parts: readonly Uint8Array[], later?: StreamedParts): void {
    this.call.respondInParts(parts, later);
  }
}

/** Passes everything on to the stream that it wraps. */
export class ForwardingStream extends CallWrapper<StreamCall> implements StreamCall {
  mustPostpone(bytes: number, sender: { onCapacity(): void }): boolean {
    return this.call.mustPostpone?.(bytes, sender) === true;
  }

  get backlogBytes(): number {
    return this.call.backlogBytes;
  }

  write(message: Uint8Array): boolean {
    return this.call.write(message);
  }

  writeInParts(parts: readonly Uint8Array[], laterBytes: number): boolean {
    return this.call.writeInParts(parts, laterBytes);
  }

  end(): void {
    this.call.end();
  }

  fail(error: EtcdError): void {
    this.call.fail(error);
  }
}

/** Each of the abstract methods is called before its event is passed on. */
export abstract class StreamWrapper extends ForwardingStream {
  protected abstract onRequest(message: Uint8Array): void;
  protected abstract onResponse(message: Uint8Array): void;
  /** @param error undefined if the stream has ended with status OK. */
  protected abstract onEnd(error: EtcdError | undefined): void;

  /** Runs the method with this call. */
  start(method: StreamMethod): StreamHandler {
    const handler = method(this);
    return {
      onMessage: (message) => {
        this.onRequest(message);
        handler.onMessage(message);
      },
      onHalfClose: () => handler.onHalfClose(),
      onDrain: () => handler.onDrain(),
      onCancel: () => {
        this.onEnd(errCanceled);
        handler.onCancel();
      },
    };
  }

  override write(message: Uint8Array): boolean {
    this.onResponse(message);
    return this.call.write(message);
  }

  /** Does not call `onResponse`. */
  override end(): void {
    this.onEnd(undefined);
    this.call.end();
  }

  override fail(error: EtcdError): void {
    this.onEnd(error);
    this.call.fail(error);
  }
}
