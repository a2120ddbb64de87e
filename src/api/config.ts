// The services quorlet.Config and quorlet.Quota, which manage the replicated settings and quotas.
import { isRangeError } from "../base/builtins.ts";
import { copyBytes } from "../base/bytes.ts";
import { withPrefix } from "../base/collections/intervals.ts";
import { EtcdError, errLearnerRejects, StatusCode } from "../base/errors.ts";
import { type Feature, features } from "../base/features.ts";
import type { MemberService } from "../member/service.ts";
import {
  normalizeSetting,
  requireSetting,
  settingTable,
  userOfSetting,
} from "../protocol/config/settings.ts";
import {
  configListResponse,
  listRequest,
  QuotaLimit,
  type QuotaRequest,
  type QuotaStatus,
  quotaRequest,
  quotaResponse,
  type SettingStatus,
  settingRequest,
  settingResponse,
} from "../protocol/proto/configCodec.ts";
import type { MessageType } from "../protocol/proto/schema.ts";
import type { Writer } from "../protocol/proto/writer.ts";
import { CommandKind } from "../state/apply/command.ts";
import { errNoLimit, errNoQuota } from "../state/config/clusterConfig.ts";
import { prefixText } from "../state/config/quotaChecks.ts";
import type { UnaryCall, UnaryMethod } from "./call.ts";
import { unaryMethod, whenCurrent } from "./handlers.ts";
import type { Headers } from "./header.ts";
import { shortageWarnings } from "./quotaWarnings.ts";
import { Service } from "./service.ts";

const prefixBytesMax = 256;

/** The quotas of prefixes that the caller may read completely. */
export function readableQuotas(member: MemberService): readonly QuotaStatus[] {
  const guard = member.access.guard();
  return member.config.replicated.quotas().filter(({ prefix }) => !guard(withPrefix(prefix)));
}

export class ConfigService extends Service {
  readonly #userLimitsFile: string | undefined;

  constructor(
    member: MemberService,
    headers: Headers,
    writer: Writer,
    userLimitsFile: string | undefined,
  ) {
    super(member, headers, writer);
    this.#userLimitsFile = userLimitsFile;
  }

  readonly list = unary(listRequest, (call, { serializable }) =>
    this.#read(call, serializable, () => {
      const { config } = this.member;
      const fixed = Object.keys(settingTable).filter((name) => userOfSetting(name) === undefined);
      const names = [...new Set([...fixed, ...config.replicated.settings.keys()])].sort();
      const settings = names.map((name) => this.#describeSetting(name));

      const overrides = [...config.overrides];
      if (this.#userLimitsFile !== undefined) {
        const { flag } = settingTable["user.NAME.watchers"];
        overrides.push({ flag, text: this.#userLimitsFile });
      }

      const response = { settings, overrides, ...config.history() };
      call.respond(configListResponse.encode(this.writer, this.headers.current(), response));
    }),
  );

  readonly set = unary(settingRequest, (call, { name, text }) => {
    const body = this.#encode(settingRequest, { name, text: normalizeSetting(name, text) });
    this.#withFeature(call, requireSetting(name).feature, () =>
      this.#propose(call, CommandKind.setting, body, () => this.#respondWithSetting(call, name)),
    );
  });

  /** Removing what does not exist must not use the feature, which would prevent a downgrade. */
  readonly unset = unary(settingRequest, (call, { name }) => {
    requireSetting(name);
    const body = this.#encode(settingRequest, { name, text: "" });
    const respond = (): void => this.#respondWithSetting(call, name);
    this.#read(call, false, () => {
      if (!this.member.config.replicated.settings.has(name)) respond();
      else this.#propose(call, CommandKind.setting, body, respond);
    });
  });

  readonly listQuotas = unary(listRequest, (call, { serializable }) => {
    const respond = (): void => this.#respondWithQuotas(call, readableQuotas(this.member));
    this.#read(call, serializable, () => {
      if (serializable) respond();
      else this.member.config.whenCounted(respond);
    });
  });

  readonly setQuota = unary(quotaRequest, (call, request) => {
    checkQuota(request);

    const { prefix, bytesMax, keysMax } = request;
    const { config } = this.member;
    const body = this.#encode(quotaRequest, request);
    const respond = (): void => this.#respondWithQuotas(call, this.#findQuotas(prefix), prefix);
    const propose = (): void =>
      this.#propose(call, CommandKind.quota, body, () => config.whenCounted(respond));

    if (Math.max(bytesMax, keysMax) > 0) this.#withFeature(call, features.settings, propose);
    else if (Math.min(bytesMax, keysMax) === QuotaLimit.unchanged) call.fail(errNoLimit);
    else this.#withQuota(call, prefix, propose);
  });

  readonly removeQuota = unary(quotaRequest, (call, { prefix }) => {
    const body = this.#encode(quotaRequest, { ...quotaRequest.zero, prefix });
    this.#withQuota(call, prefix.slice(0, prefixBytesMax + 1), () =>
      this.#propose(call, CommandKind.quota, body, () => this.#respondWithQuotas(call, [])),
    );
  });

  /** The result outlives the shared writer's buffer. */
  #encode<T>(type: MessageType<T>, value: T): Uint8Array {
    return copyBytes(type.encode(this.writer, value));
  }

  #read(call: UnaryCall, serializable: boolean, onReady: () => void): void {
    if (serializable) onReady();
    else if (this.member.rejectsClients) call.fail(errLearnerRejects);
    else whenCurrent(this.member, call, onReady);
  }

  #withFeature(call: UnaryCall, feature: Feature, onResult: () => void): void {
    this.member.useFeature(feature, { onResult, onRejected: (error) => call.fail(error) });
  }

  #withQuota(call: UnaryCall, prefix: string, onFound: () => void): void {
    this.#read(call, false, () => {
      if (this.#findQuotas(prefix).length > 0) onFound();
      else call.fail(errNoQuota(prefix));
    });
  }

  /** The completion omits the call, so that the command does not wait behind clients' writes. */
  #propose(call: UnaryCall, kind: CommandKind, body: Uint8Array, onDone: () => void): void {
    this.member.propose(kind, body, {
      onOutcome: (outcome) => {
        if (outcome.kind === "rejected") call.fail(outcome.error);
        else onDone();
      },
      onRejected: (error) => call.fail(error),
    });
  }

  #findQuotas(prefix: string): readonly QuotaStatus[] {
    return this.member.config.replicated.quotas().filter((quota) => quota.prefix === prefix);
  }

  #describeSetting(name: string): SettingStatus {
    const text = this.member.config.replicated.settings.get(name);
    return { name, text: text ?? requireSetting(name).fallback, isDefault: text === undefined };
  }

  #respondWithSetting(call: UnaryCall, name: string): void {
    const setting = this.#describeSetting(name);
    const warnings = setting.isDefault ? [] : [...this.#settingWarnings(name)];
    call.respond(
      settingResponse.encode(this.writer, this.headers.current(), { setting, warnings }),
    );
  }

  *#settingWarnings(name: string): Generator<string> {
    const { auth } = this.member;
    const { dbQuotaBytes, dbSizeInUseBytes } = this.member.status();

    const user = userOfSetting(name);
    if (user !== undefined && !auth.users.has(user)) {
      yield `the user ${JSON.stringify(user)} does not exist`;
    } else if (user !== undefined && !auth.isEnabled) {
      yield "the limits of users apply only while authentication is enabled";
    }

    if (name !== "storage-quota") return;
    if (dbQuotaBytes > 0 && dbSizeInUseBytes >= dbQuotaBytes) {
      yield `the store already uses ${dbSizeInUseBytes} bytes, so writes are rejected`;
    }
    yield* shortageWarnings(this.member);
  }

  /** @param changed the prefix whose quota was set. */
  #respondWithQuotas(call: UnaryCall, quotas: readonly QuotaStatus[], changed?: string): void {
    const isRoot = this.member.access.root() === undefined;
    const warnings = isRoot ? [...shortageWarnings(this.member)] : [];

    for (const { prefix, usedBytes, bytesMax, keys, keysMax } of quotas) {
      if (prefix !== changed) continue;

      const exceedsBytes = bytesMax !== 0 && usedBytes > bytesMax;
      const exceedsKeys = keysMax !== 0 && keys > keysMax;
      if (exceedsBytes || exceedsKeys) {
        warnings.push(`the prefix ${prefixText(prefix)} already exceeds its quota`);
      }
      if (bytesMax === 0) {
        warnings.push(
          `the prefix ${prefixText(prefix)} has no limit on bytes, so it can cause NOSPACE`,
        );
      }
    }

    call.respond(quotaResponse.encode(this.writer, this.headers.current(), { quotas, warnings }));
  }
}

/** @param handle throws a RangeError for an invalid request, before it has any effect. */
function unary<T>(
  type: MessageType<T>,
  handle: (call: UnaryCall, request: T) => void,
): UnaryMethod {
  return unaryMethod(type.decode, (call, request) => {
    try {
      handle(call, request);
    } catch (error) {
      if (!isRangeError(error)) throw error;
      call.fail(new EtcdError(StatusCode.invalidArgument, `quorlet: ${error.message}`));
    }
  });
}

/** @throws {RangeError} if the prefix or a limit is invalid. */
function checkQuota({ prefix: { length }, bytesMax, keysMax }: QuotaRequest): void {
  if (length === 0 || length > prefixBytesMax) {
    throw new RangeError(
      `the prefix of a quota must have 1 to ${prefixBytesMax} bytes, not ${length}`,
    );
  }

  const least = Math.min(bytesMax, keysMax);
  if (least < QuotaLimit.none) throw new RangeError(`a limit must be positive, not ${least}`);
}
