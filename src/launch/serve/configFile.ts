// etcd's configuration file: YAML whose keys are the names of the flags, some of them in groups.
import type { YAMLError } from "yaml";
import { ConfigError } from "../../base/configError.ts";
import { fileErrorReason } from "../../base/fileError.ts";
import { loadYaml } from "../../base/libraries.ts";
import { decodeText } from "../../base/text/text.ts";
import { fileFlags, fileOnlySettings, serverFlags } from "../../commandLine/catalog/serverFlags.ts";
import { nearestFlag } from "../../commandLine/flags/flag.ts";
import { resolveFlag } from "../../commandLine/flags/serverSyntax.ts";
import { parseInteger } from "../../commandLine/flags/serverValues.ts";
import type { ServeFlag } from "../settings/settings.ts";
import { asksForSomething, findIntendedRule } from "./certificateRules.ts";

/** The settings in a file. */
export interface FileSettings {
  /** The settings, in the order of the file. */
  readonly given: readonly FileSetting[];
  /**
   * Every key that asks for something, after its sections and dots. This includes keys that are
   * not read, as in a misspelt or repeated section.
   */
  readonly writtenKeys: readonly string[];
  /** The unknown keys of TLS sections that are written like a rule, which is in `flag`. */
  readonly misspeltRules: readonly FileSetting[];
  readonly warnings: readonly string[];
}

export interface FileSetting {
  readonly flag: ServeFlag;
  /** The key as written in the file, after its group and a dot. */
  readonly key: string;
  /** The value. It is empty if the key has none, and the setting is then ignored. */
  readonly text: string;
  /** The exact names, if the key lists allowed names. */
  readonly items?: readonly string[];
}

/** Keys that etcd groups, with their flags. */
const groups: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  "client-transport-security": {
    "cert-file": "cert-file",
    "key-file": "key-file",
    "client-cert-auth": "client-cert-auth",
    "trusted-ca-file": "trusted-ca-file",
    "auto-tls": "auto-tls",
    "client-cert-file": "client-cert-file",
    "client-key-file": "client-key-file",
    "allowed-cn": "client-cert-allowed-cn",
    "allowed-hostname": "client-cert-allowed-hostname",
  },
  "peer-transport-security": {
    "cert-file": "peer-cert-file",
    "key-file": "peer-key-file",
    "client-cert-auth": "peer-client-cert-auth",
    "trusted-ca-file": "peer-trusted-ca-file",
    "auto-tls": "peer-auto-tls",
    "client-cert-file": "peer-client-cert-file",
    "client-key-file": "peer-client-key-file",
    "allowed-cn": "peer-cert-allowed-cn",
    "allowed-hostname": "peer-cert-allowed-hostname",
    "skip-client-san-verification": "peer-skip-client-san-verification",
  },
  // etcd also reads the fields of its Go structures by name. These are the ones that restrict access.
  clienttlsinfo: {
    crlfile: "client-crl-file",
    allowedcn: "client-cert-allowed-cn",
    allowedhostname: "client-cert-allowed-hostname",
  },
  peertlsinfo: {
    crlfile: "peer-crl-file",
    allowedcn: "peer-cert-allowed-cn",
    allowedhostname: "peer-cert-allowed-hostname",
  },
  "socket-options": {
    "reuse-port": "socket-reuse-port",
    "reuse-address": "socket-reuse-address",
  },
  "discovery-config": {
    token: "discovery-token",
    endpoints: "discovery-endpoints",
  },
  "discovery-config.client": {
    endpoints: "discovery-endpoints",
    "request-timeout": "discovery-request-timeout",
    "dial-timeout": "discovery-dial-timeout",
    "keepalive-time": "discovery-keepalive-time",
    "keepalive-timeout": "discovery-keepalive-timeout",
    "keep-alive-time": "discovery-keepalive-time",
    "keep-alive-timeout": "discovery-keepalive-timeout",
  },
  "discovery-config.client.secure": {
    cert: "discovery-cert",
    key: "discovery-key",
    cacert: "discovery-cacert",
    "insecure-transport": "discovery-insecure-transport",
    "insecure-skip-tls-verify": "discovery-insecure-skip-tls-verify",
  },
  "discovery-config.client.auth": { username: "discovery-user", password: "discovery-password" },
};

/** Keys that differ from the names of their flags. */
const otherKeys: Readonly<Record<string, string>> = {
  "experimental-snapshot-catch-up-entries": "snapshot-catchup-entries",
};

/** Keys that restrict access in etcd and are not enforced here, with the keys to use instead. */
const refusedKeys: Readonly<Record<string, string>> = {
  "clienttlsinfo.ciphersuites": "cipher-suites",
  "peertlsinfo.ciphersuites": "cipher-suites",
  "peertlsinfo.servername": "peer-transport-security.allowed-hostname",
  listenclienturls: "listen-client-urls",
  listenclienthttpurls: "listen-client-http-urls",
  listenpeerurls: "listen-peer-urls",
};

/** The usual key of a flag, after its section and a dot. */
export function fileKeyOf(flag: ServeFlag): string {
  for (const [section, keys] of Object.entries(groups)) {
    const key = Object.keys(keys).find((one) => keys[one] === flag);
    if (key !== undefined && section.endsWith("-security")) return `${section}.${key}`;
  }
  return flag;
}

/** @throws {ConfigError} with the name of the file. */
export function readConfigFile(path: string, readFile: (path: string) => Uint8Array): FileSettings {
  const given: FileSetting[] = [];
  const misspeltRules: FileSetting[] = [];
  const warnings: string[] = [];
  const add = (key: string, name: string, value: unknown): void => {
    const fileOnly = key.includes(".") ? resolveFlag(name, fileOnlySettings) : undefined;
    const flag = fileOnly ?? resolveFlag(name, serverFlags);
    const replacement = own(refusedKeys, key.toLowerCase());
    if (flag !== undefined) {
      const setting = { flag, key, text: toFlagText(value, flag, `${path}: ${key}`) };
      const items = fileFlags[flag].isAllowList && listNames(setting, value, path);
      given.push(items ? { ...setting, items } : setting);
    } else if (replacement !== undefined && !isNothing(value) && !isEmptyList(value)) {
      throw new ConfigError(
        `${path}: ${key} restricts access, but is not supported: use ${replacement} instead`,
      );
    } else {
      const rule = isRequest(value) ? findRuleInSection(key, path) : undefined;
      if (rule !== undefined) misspeltRules.push({ flag: rule, key, text: `${value}` });
      warnings.push(`${path}: ${key} is not a setting and is ignored${hintFor(key)}`);
    }
  };

  const { errors, root, writtenKeys } = parseYaml(path, readFile);
  for (const error of errors) {
    warnings.push(`${path}: line ${lineOf(error)}: ${tolerated[error.code]}`);
  }
  if (isNothing(root)) {
    warnings.push(`${path} is empty, so every setting has its default`);
    return { given, writtenKeys, misspeltRules, warnings };
  }
  if (!isRecord(root)) throw new ConfigError(`${path}: it must be a map of settings`);

  const visit = (written: string, name: string, value: unknown): void => {
    const key = written.toLowerCase();
    const group = own(groups, key);
    if (group === undefined) {
      add(written, name, value);
    } else if (isRecord(value)) {
      for (const [inner, innerValue] of Object.entries(value)) {
        visit(`${key}.${inner}`, own(group, inner.toLowerCase()) ?? "", innerValue);
      }
    } else if (!isNothing(value)) {
      throw new ConfigError(`${path}: ${key} must be a map`);
    }
  };

  for (const [written, value] of Object.entries(root)) {
    const key = written.toLowerCase();
    visit(written, own(otherKeys, key) ?? key, value);
  }
  rejectRivalFields(given, path);
  return { given, writtenKeys, misspeltRules, warnings };
}

/**
 * @returns the exact names; undefined for a text, which is split like a flag's value.
 * @throws {ConfigError} for only an empty name, which must not mean "any name".
 */
function listNames(
  setting: FileSetting,
  value: unknown,
  path: string,
): readonly string[] | undefined {
  // etcd starts with an empty text under the other keys.
  const isEmptyText = value === "" && setting.key.includes("-transport-security.");
  if (isEmptyText || (Array.isArray(value) && value.length > 0 && setting.text === "")) {
    throw new ConfigError(`${path}: ${setting.key} must list a name that is not empty`);
  }
  if (value === null) return [];
  if (!Array.isArray(value)) return isGoField(setting) ? [setting.text] : undefined;

  return value.map((name) => String(name ?? ""));
}

/** The later of two keys for one restriction would silently replace the earlier one. */
function rejectRivalFields(given: readonly FileSetting[], path: string): void {
  const set = given.filter(({ text }) => text !== "");
  for (const field of set.filter(isGoField)) {
    const rival = set.find(({ flag, text }) => flag === field.flag && text !== field.text);
    if (rival !== undefined) {
      throw new ConfigError(`${path}: ${field.key} and ${rival.key} are mutually exclusive`);
    }
  }
}

/** The keys of a TLS section that restrict nobody, also with the prefix of their flags. */
const harmlessKeyPattern =
  /\.(peer-)?(client-)?(cert-file|key-file|auto-tls|skip-client-san-verification)$/i;

/**
 * @returns the flag of the rule that an unknown key of a TLS section is written like.
 * @throws {ConfigError} if the meaning of such a key is unknown.
 */
function findRuleInSection(key: string, path: string): ServeFlag | undefined {
  if (!key.includes("-transport-security.") || harmlessKeyPattern.test(key)) return undefined;

  // The section decides the port.
  const rule = findIntendedRule(key.replace(/\.peer[-_]?/i, "."));
  if (rule !== undefined) return rule;

  const known = Object.keys(groups[key.slice(0, key.indexOf("."))] ?? {});
  throw new ConfigError(
    `${path}: ${key} is not a setting, and may be meant to restrict access: remove it, or use one of ${known.join(", ")}`,
  );
}

const isGoField = ({ key }: FileSetting): boolean => /^(client|peer)tlsinfo\./.test(key);

/** Errors that etcd's parser ignores, with their warnings. */
const tolerated: Partial<Record<YAMLError["code"], string>> = {
  DUPLICATE_KEY: "a key is repeated; its last value is used",
  MULTIPLE_DOCS: "a new document starts here; it is ignored",
};

/** Tells a key without a value, as in etcd's sample file, from one with an empty text in quotes. */
const noValue = { tag: "tag:yaml.org,2002:null", default: true, test: /^$/, resolve: () => null };

/** Reads all values as strings, so that a member named 007 or 1.10 keeps its name. */
function parseYaml(
  path: string,
  readFile: (path: string) => Uint8Array,
): Pick<FileSettings, "writtenKeys"> & {
  readonly errors: readonly YAMLError[];
  readonly root: unknown;
} {
  const { parseAllDocuments, parseDocument, YAMLError } = loadYaml();
  try {
    const text = plainText(decodeText(readFile(path)));
    const options = { schema: "failsafe", customTags: [noValue], merge: true };
    const document = parseDocument(text, options);
    const error = document.errors.find(({ code }) => tolerated[code] === undefined);
    if (error !== undefined) throw error;

    const writtenKeys = parseAllDocuments(text, options).flatMap(({ contents }) =>
      listWrittenKeys(contents),
    );
    return { errors: document.errors, root: document.toJS(), writtenKeys };
  } catch (error) {
    if (error instanceof YAMLError) {
      const [reason] = error.message.split(/ at line \d/);
      throw new ConfigError(`${path}: line ${lineOf(error)}: ${reason}`);
    }
    throw new ConfigError(`${path}: ${fileErrorReason(error)}`);
  }
}

/**
 * The YAML library would silently misread two forms. It takes a file whose lines end with \r alone
 * for one line, perhaps a comment, and the U+00A0 with which web pages indent for part of a key.
 */
const plainText = (text: string): string =>
  text.replaceAll(/\r(?!\n)/g, "\n").replaceAll("\u00a0", " ");

function listWrittenKeys(node: unknown, prefix = ""): readonly string[] {
  const { isMap, isScalar, isSeq } = loadYaml();
  // A map with an anchor may be a template for either port.
  if (!isMap(node) || node.anchor !== undefined) return [];

  return node.items.flatMap(({ key, value }) => {
    if (isMap(value)) return listWrittenKeys(value, `${prefix}${key}.`);
    const isLiteral = isScalar(value) || isSeq(value);
    return isLiteral && isRequest(value.toJSON()) ? [`${prefix}${key}`] : [];
  });
}

const lineOf = ({ linePos }: YAMLError): number => linePos?.[0].line ?? 1;

/** @param subject the file and the key, for messages. */
function toFlagText(value: unknown, flag: ServeFlag, subject: string): string {
  if (isNothing(value)) return "";
  if (Array.isArray(value) && !value.some(isRecord)) return value.join(",");
  if (typeof value !== "string") throw new ConfigError(`${subject} must be one value`);

  // A duration without a unit is in nanoseconds, as in Go.
  const nanoseconds = fileFlags[flag].kind === "duration" ? parseInteger(value) : undefined;
  return nanoseconds === undefined ? value : `${nanoseconds}ns`;
}

function hintFor(key: string): string {
  const near = nearestFlag(key.toLowerCase(), serverFlags);
  return near === undefined ? "" : `; did you mean ${near}?`;
}

const own = <T>(table: Readonly<Record<string, T>>, key: string): T | undefined =>
  Object.hasOwn(table, key) ? table[key] : undefined;

const isNothing = (value: unknown): boolean =>
  value === null || (typeof value === "string" && /^(~|null|)$/i.test(value));

const isRequest = (value: unknown): boolean => !isNothing(value) && asksForSomething(`${value}`);

const isEmptyList = (value: unknown): boolean => Array.isArray(value) && value.length === 0;

export const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === "object" && value !== null && !Array.isArray(value);
