// After a password change, no method and no open stream accepts the user's earlier token.
import assert from "node:assert/strict";
import { test } from "node:test";
import { hashSync } from "bcryptjs";
import { methodDescriptors } from "../../../src/protocol/proto/descriptors.ts";
import { makeUsers, textOf, User } from "../../support/clients/user.ts";
import {
  WireClient,
  type WireResponse,
  type WireStream,
} from "../../support/clients/wireClient.ts";
import { decodeMessage, encodeMessage } from "../../support/messages.ts";
import { serveMember } from "../../support/servers/servedMember.ts";

const key = Buffer.from("a");
/** Enough to make a valid request of any type. */
const fields = { key, name: "root", leader: { key }, create_request: { key }, TTL: 60 };

const watchReason = (response: WireResponse): string =>
  response.kind === "ok"
    ? `${decodeMessage("WatchResponse", response.message).cancel_reason}`
    : textOf(response);

const auth = (user: User, method: string, request: object): Promise<string> =>
  user.request(`Auth/${method}`, `Auth${method}Request`, request);

/** Queues a user behind a holder. Returns the pending call and a watch of the queue. */
async function waitForLock(
  client: WireClient,
  name: string,
  user: string,
  lease: number,
): Promise<{ events: WireStream; result: Promise<WireResponse> }> {
  const root = await new User(client).logIn("root");
  assert.equal(await root.put(`${name}/holder`), "ok");

  const events = root.watch(`${name}/`, `${name}0`);
  await events.next();

  const request = encodeMessage("LockRequest", { name: Buffer.from(name), lease });
  const result = client.call("/v3lockpb.Lock/Lock", request, { token: await root.token(user) });
  await events.next();
  return { events, result };
}

for (const [kind, options, rejected] of [
  ["simple", "", /invalid auth token/],
  ["jwt", `,sign-method=HS256,priv-key=${import.meta.filename}`, /revision of auth store is old/],
] as const) {
  test(`password and role changes take effect with ${kind} tokens`, async (t) => {
    await using member = await serveMember(["--bcrypt-cost=4", `--auth-token=${kind}${options}`]);
    const client = new WireClient(member.endpoint);
    t.after(() => client.close());
    await makeUsers(client);

    const anonymous = new User(client);
    const token = await anonymous.token("root");
    const root = new User(client, token);
    const logIn = (name: string, password: string): Promise<string> =>
      anonymous.request("Auth/Authenticate", "AuthenticateRequest", { name, password });

    const watch = root.watch("a");
    const renewal = encodeMessage("LeaseKeepAliveRequest", { ID: 1 });
    const keepAlive = client.open("/etcdserverpb.Lease/LeaseKeepAlive", renewal, { token });
    assert.deepEqual([await watch.next(), await keepAlive.next()].map(textOf), ["ok", "ok"]);

    await t.test("an empty new password disables password login", async () => {
      assert.equal(await auth(root, "UserChangePassword", { name: "ann" }), "ok");
      for (const password of ["", "ann"]) {
        assert.match(await logIn("ann", password), /authentication failed/);
      }
    });

    await t.test("hashedPassword sets the password if it is a bcrypt hash", async () => {
      for (const method of ["UserAdd", "UserChangePassword"]) {
        const set = (hash: string): Promise<string> =>
          auth(root, method, { name: "bob", hashedPassword: btoa(hash) });
        assert.match(await set("x".repeat(60)), /must be a base64-encoded bcrypt hash/);
        assert.equal(await set(hashSync(method, 4)), "ok");
        assert.equal(await logIn("bob", method), "ok");
        assert.match(await logIn("bob", ""), /authentication failed/);
      }
    });

    await t.test("a lock waiter that loses its access leaves the queue", async () => {
      assert.equal(await auth(root, "UserGrantRole", { user: "bob", role: "root" }), "ok");
      const setPassword = () => auth(root, "UserChangePassword", { name: "bob", password: "bob" });
      await setPassword();
      await root.requestOk("Lease/LeaseGrant", "LeaseGrantRequest", { ID: 7, TTL: 600 });

      for (const lease of [7, 0]) {
        const { events, result } = await waitForLock(client, `l${lease}`, "bob", lease);

        await setPassword();
        assert.match(textOf(await result), rejected);

        await events.next();
        events.cancel();
        const range = { key: Buffer.from(`l${lease}/`), range_end: Buffer.from(`l${lease}0`) };
        const admin = await anonymous.logIn("root");
        const { count } = await admin.requestOk("KV/Range", "RangeRequest", range);
        assert.equal(Number(count), 1);
      }
    });

    await t.test("a lock waiter gets a response after an unrelated change of roles", async () => {
      const { events, result } = await waitForLock(client, "m", "root", 0);
      events.cancel();

      assert.equal(await auth(root, "RoleAdd", { name: "other" }), "ok");
      await (await anonymous.logIn("root")).requestOk("KV/DeleteRange", "DeleteRangeRequest", {
        key: Buffer.from("m/holder"),
      });

      assert.match(textOf(await result), kind === "jwt" ? rejected : /^ok$/);
    });

    assert.equal(await auth(root, "UserChangePassword", { name: "root", password: "root" }), "ok");
    assert.equal(await (await anonymous.logIn("root")).put("a"), "ok");

    await t.test("open streams lose their access after a password change", async () => {
      assert.match(watchReason(await watch.next()), rejected);

      watch.send(encodeMessage("WatchRequest", fields));
      assert.match(watchReason(await watch.next()), rejected);
      watch.cancel();

      keepAlive.send(renewal);
      assert.match(textOf(await keepAlive.next()), rejected);
    });

    await t.test("every method rejects the old token", async () => {
      for (const [path, { request, serverStreaming }] of methodDescriptors()) {
        if (/^\/grpc\.|Authenticate$/.test(path)) continue;
        const response = await client[serverStreaming ? "first" : "call"](
          path,
          encodeMessage(request.name, fields),
          { token },
        );
        const text = path.endsWith("/Watch") ? watchReason(response) : textOf(response);
        assert.match(text, rejected, `${path}: ${text}`);
      }
    });

    await t.test("after a restart, only the new token is valid", async (t) => {
      const newToken = await anonymous.token("root");
      await member.restart();
      const restarted = new WireClient(member.endpoint);
      t.after(() => restarted.close());

      assert.match(await auth(new User(restarted, token), "UserList", {}), rejected);
      assert.equal(await auth(new User(restarted, newToken), "UserList", {}), "ok");
    });
  });
}
