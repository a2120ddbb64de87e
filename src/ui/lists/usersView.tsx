// Users, roles, and what a user may do with a key.

import { contains } from "../../base/collections/intervals.ts";
import type { Grant, UserList } from "../../protocol/inspect/protocol.ts";
import { Field } from "../kit/inputs.tsx";
import { Card, Empty, Problem, Table } from "../kit/parts.tsx";
import { useKeptState } from "../kit/route.ts";
import { refreshMs, useLoaded } from "../kit/tasks.ts";
import type { ViewProps } from "../live/session.ts";
import { shownInterval, unescapeBytes } from "../text/byteText.ts";

/** A permission, and the role that gives it. */
interface Right extends Grant {
  readonly role: string;
}

const rootGrant: Grant = { keys: { from: "", to: undefined }, mayRead: true, mayWrite: true };

export function UsersView({ session }: ViewProps) {
  const { value: list, problem } = useLoaded(
    () => session.request("Users", {}),
    [session],
    3 * refreshMs,
  );
  const [picked, pick] = useKeptState("user", "");
  if (list === undefined) return <Problem text={problem} />;

  const user = list.users.find(({ name }) => name === picked) ?? list.users[0];
  return (
    <>
      <Problem text={problem} />
      {!list.isEnabled && (
        <p class="note">
          Authentication is disabled. All clients have full access until you add the user root and
          run <code>quorlet auth enable</code>.
        </p>
      )}
      <div class="tiles">
        <Card title="Users" aside={!session.isRoot.value && "only root can list other users"}>
          {user === undefined ? (
            <Empty>
              Add one with <code>quorlet user add NAME</code>.
            </Empty>
          ) : (
            <Table columns={["User", "Roles"]}>
              {list.users.map(({ name, roles }) => (
                <tr key={name}>
                  <td>
                    <button
                      type="button"
                      class="link"
                      aria-pressed={name === user.name}
                      onClick={() => pick(name)}
                    >
                      {name}
                    </button>
                  </td>
                  <td>{roles.join(", ") || "none"}</td>
                </tr>
              ))}
            </Table>
          )}
        </Card>
        {user && (
          <UserPermissions
            name={user.name}
            rights={user.roles.flatMap((role) => collectRights(list, role))}
          />
        )}
        <Card title="Roles">
          {list.roles.length === 0 ? (
            <Empty>
              Add one with <code>quorlet role add NAME</code>.
            </Empty>
          ) : (
            <Table columns={["Role", "Permissions"]}>
              {list.roles.map(({ name }) => (
                <tr key={name}>
                  <td>{name}</td>
                  <td>
                    <Rights rights={collectRights(list, name)} />
                  </td>
                </tr>
              ))}
            </Table>
          )}
        </Card>
      </div>
    </>
  );
}

function UserPermissions({
  name,
  rights,
}: {
  readonly name: string;
  readonly rights: readonly Right[];
}) {
  const [key, setKey] = useKeptState("key", "");
  const onKey = rights.filter(({ keys }) => contains(keys, unescapeBytes(key)));
  const readRight = onKey.find(({ mayRead }) => mayRead);
  const writeRight = onKey.find(({ mayWrite }) => mayWrite);

  const verdict = (action: string, right: Right | undefined) => (
    <p class={`status ${right ? "good" : "bad"}`}>
      {right
        ? `${name} can ${action} this key through the role ${right.role}.`
        : `${name} cannot ${action} this key.`}
    </p>
  );

  return (
    <Card title={`Permissions of ${name}`}>
      <Rights rights={rights} />
      <Field label="Check a key" value={key} onInput={setKey} />
      <div role="status">
        {key !== "" && verdict("read", readRight)}
        {key !== "" && verdict("write", writeRight)}
      </div>
    </Card>
  );
}

function Rights({ rights }: { readonly rights: readonly Right[] }) {
  if (rights.length === 0) return <span class="muted">none</span>;
  return (
    <ul class="stack">
      {rights.map(({ keys, mayRead, mayWrite }, i) => (
        <li key={i} class="row">
          {mayRead && <span class="tag good">read</span>}
          {mayWrite && <span class="tag warn">write</span>}
          <code>{shownInterval(keys)}</code>
        </li>
      ))}
    </ul>
  );
}

function collectRights({ roles }: UserList, role: string): readonly Right[] {
  const grants = role === "root" ? [rootGrant] : roles.find(({ name }) => name === role)?.grants;
  return grants?.map((grant) => ({ ...grant, role })) ?? [];
}
