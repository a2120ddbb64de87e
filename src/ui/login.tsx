// Asks for a user and a password, or explains where to enter them.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Credentials } from "../client/connection/channel.ts";
import { Field, Form } from "./kit/inputs.tsx";
import { Card, Problem } from "./kit/parts.tsx";

interface LoginProps {
  readonly rejectedUser: string | undefined;
  /** Whether the rejected credentials were valid at first. */
  readonly wasAccepted: boolean;
  readonly onLogIn: (credentials: Credentials) => void;
}

export function Login({ rejectedUser, wasAccepted, onLogIn }: LoginProps) {
  const [user, setUser] = useState(rejectedUser ?? "");
  const [password, setPassword] = useState("");

  const userField = useRef<HTMLInputElement>(null);
  const passwordField = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => {
    const field = rejectedUser === undefined ? userField : passwordField;
    field.current?.focus();
  }, []);

  const rejection = wasAccepted
    ? "You were logged out, because the password was changed or the user was deleted."
    : "Incorrect user name or password.";

  return (
    <Card title="Log in" class="login">
      <Form class="stack" onSubmit={() => onLogIn({ user, password })}>
        <p class="muted">This cluster requires authentication.</p>
        <Field
          label="User"
          inputRef={userField}
          value={user}
          onInput={setUser}
          autocomplete="username"
          required
        />
        <Field
          label="Password"
          type="password"
          inputRef={passwordField}
          value={password}
          onInput={setPassword}
          autocomplete="current-password"
        />
        <Problem text={rejectedUser && rejection} />
        {!isSecureContext && <p class="note">Without TLS, the password is sent unencrypted.</p>}
        <button type="submit" class="primary">
          Log in
        </button>
      </Form>
    </Card>
  );
}

/** The page of `quorlet ui` cannot ask, because only the command has the credentials. */
export function RejectedCommand({ error }: { readonly error: string }) {
  return (
    <Card title="Credentials rejected" class="login">
      <p>
        The cluster responds, but no longer accepts the credentials of <code>quorlet ui</code>. Stop
        that command, run it with valid credentials, and open the URL that it prints.
      </p>
      <Problem text={error} />
    </Card>
  );
}
