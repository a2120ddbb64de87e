// The requests of `--production` and `credentials --prefix`. Both do only what is missing, so
// repeating an interrupted command completes it.

import { callConfig, listConfig } from "../../admin/clusterConfig.ts";
import { callMethod } from "../../admin/connection/callMethod.ts";
import type { ClusterConnection } from "../../admin/connection/clusterConnection.ts";
import { Failure } from "../../admin/failure.ts";
import { utf8Bytes } from "../../base/bytes.ts";
import { prefixEnd } from "../../client/kv/requests.ts";
import { newClusterRetentionMin } from "../../member/settings.ts";
import { normalizeSetting, requireSetting } from "../../protocol/config/settings.ts";
import { configPaths, settingRequest } from "../../protocol/proto/configCodec.ts";
import type { Fields, Message } from "../../protocol/proto/message.ts";
import { Writer } from "../../protocol/proto/writer.ts";

const productionSettings = [
  ["storage-quota", "2GiB"],
  ["retention", "72h"],
  ["retention-min", newClusterRetentionMin],
] as const;
/** A larger store, as from a backup, would soon exceed that quota. */
const storeBytesMax = 2 ** 30;
const readWrite = 2;

export class Provisioner {
  readonly #cluster: ClusterConnection;
  readonly #report: (message: string) => void;

  constructor(cluster: ClusterConnection, report: (message: string) => void) {
    this.#cluster = cluster;
    this.#report = report;
  }

  async isAuthEnabled(): Promise<boolean> {
    return (await this.#auth("AuthStatus")).flag("enabled");
  }

  /**
   * @param beforeAuth is called before authentication is enabled, with the users that have access.
   */
  async prepareProduction(
    beforeAuth: (users: ReadonlySet<string>) => Promise<void>,
  ): Promise<void> {
    if (!(await this.isAuthEnabled())) {
      if (!(await this.#hasRole("root"))) await this.#auth("RoleAdd", { name: "root" });
      await this.#addUserWithRole("root");
      await beforeAuth(await this.#usersWithAccess());
      await this.#auth("AuthEnable");
      this.#report("Enabled authentication.");
    }

    const { settings, overrides } = await listConfig(this.#cluster);
    const { message: status } = await callMethod(this.#cluster, "/etcdserverpb.Maintenance/Status");
    for (const [name, value] of productionSettings) {
      if (settings.some((one) => one.name === name && !one.isDefault)) continue;
      if (overrides.some(({ flag }) => flag === requireSetting(name).flag)) continue;
      if (name === "storage-quota" && status.number("dbSize") > storeBytesMax) {
        this.#report(`The store is too large for ${value}. Choose a ${name} with config set.`);
        continue;
      }

      const request = settingRequest.encode(new Writer(), {
        name,
        text: normalizeSetting(name, value),
      });
      await callConfig(this.#cluster, configPaths.set, request);
      this.#report(`Set ${name} to ${value}.`);
    }
  }

  /**
   * Gives a user a role of the same name, with access to a prefix.
   * @returns whether the user has gained access.
   * @throws {Failure} before any change, if that role exists for another purpose.
   */
  async grantPrefix(name: string, prefix: string): Promise<boolean> {
    const key = utf8Bytes(prefix);
    const perm = { permType: readWrite, key, range_end: prefixEnd(key) };
    const isWanted = (one: Message): boolean =>
      one.number("permType") === readWrite &&
      Buffer.compare(one.bytes("key"), key) === 0 &&
      Buffer.compare(one.bytes("range_end"), perm.range_end) === 0;

    const exists = await this.#hasRole(name);
    const granted = exists ? (await this.#auth("RoleGet", { role: name })).parts("perm") : [];
    const roles = (await this.#fetchRoles(name)) ?? [];
    const isGranted = granted.some(isWanted);
    // The user must not gain the role's other permissions, nor its current users this prefix.
    const conflicts = isGranted
      ? granted.length > 1 && !roles.includes(name)
      : granted.length > 0 || (exists && (await this.#isAssigned(name)));
    if (conflicts) {
      throw new Failure(
        `the role ${name} exists with other permissions, so nothing was changed.\nUse role grant-permission and user grant-role, or omit --prefix.`,
      );
    }

    if (!exists) await this.#auth("RoleAdd", { name });
    if (!isGranted) await this.#auth("RoleGrantPermission", { name, perm });
    await this.#addUserWithRole(name);
    this.#report(`The user ${name} can read and write the keys under ${prefix}.`);

    if (granted.length > 1 || roles.some((role) => role !== name)) {
      this.#report("Warning: this user also has other permissions; see user get --detail.");
    }
    await this.#warnOfOverlaps(name, prefix);
    return !roles.includes(name);
  }

  /** A prefix such as /shop also includes /shop2/, whichever is granted first. */
  async #warnOfOverlaps(name: string, prefix: string): Promise<void> {
    for (const role of (await this.#auth("RoleList")).texts("roles")) {
      if (role === name || role === "root") continue;
      for (const perm of (await this.#auth("RoleGet", { role })).parts("perm")) {
        const key = perm.bytes("key");
        const other = Buffer.from(key).toString();
        if (other === prefix) continue;
        if (other.startsWith(prefix)) {
          this.#report(`Warning: ${prefix} includes ${other} of the role ${role}.`);
          break;
        }

        // A role for all keys, or for a parent directory, is meant to include others.
        const isPrefix = Buffer.compare(perm.bytes("range_end"), prefixEnd(key)) === 0;
        if (isPrefix && prefix.startsWith(other) && !other.endsWith("/")) {
          this.#report(`Warning: ${other} of the role ${role} includes ${prefix}.`);
        }
      }
    }
  }

  async #addUserWithRole(name: string): Promise<void> {
    const roles = await this.#fetchRoles(name);
    if (roles === undefined) await this.#auth("UserAdd", { name, options: { no_password: true } });
    if (!roles?.includes(name)) await this.#auth("UserGrantRole", { user: name, role: name });
  }

  /** @returns undefined if the user does not exist. */
  async #fetchRoles(name: string): Promise<readonly string[] | undefined> {
    const exists = (await this.#auth("UserList")).texts("users").includes(name);
    return exists ? (await this.#auth("UserGet", { name })).texts("roles") : undefined;
  }

  async #usersWithAccess(): Promise<ReadonlySet<string>> {
    const roles = new Set(["root"]);
    for (const role of (await this.#auth("RoleList")).texts("roles")) {
      if ((await this.#auth("RoleGet", { role })).parts("perm").length > 0) roles.add(role);
    }

    const users = new Set<string>();
    for (const name of (await this.#auth("UserList")).texts("users")) {
      const own = (await this.#auth("UserGet", { name })).texts("roles");
      if (own.some((role) => roles.has(role))) users.add(name);
    }
    return users;
  }

  async #hasRole(name: string): Promise<boolean> {
    return (await this.#auth("RoleList")).texts("roles").includes(name);
  }

  async #isAssigned(role: string): Promise<boolean> {
    for (const name of (await this.#auth("UserList")).texts("users")) {
      if ((await this.#auth("UserGet", { name })).texts("roles").includes(role)) return true;
    }
    return false;
  }

  async #auth(method: string, fields: Fields = {}): Promise<Message> {
    return (await callMethod(this.#cluster, `/etcdserverpb.Auth/${method}`, fields)).message;
  }
}
