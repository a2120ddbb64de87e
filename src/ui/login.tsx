// Asks for a user and a password.
import { useState } from "preact/hooks";
import type { Credentials } from "../client/connection/channel.ts";
import { Field, Form } from "./kit/inputs.tsx";
import { Card, Problem } from "./kit/parts.tsx";

interface LoginProps {
  readonly refusedUser: string | undefined;
  readonly onLogIn: (credentials: Credentials) => void;
}

export function Login({ refusedUser, onLogIn }: LoginProps) {
  const [user, setUser] = useState(refusedUser ?? "");
  const [password, setPassword] = useState("");
  return (
    <Card title="Log in" class="login">
      <Form class="stack" onSubmit={() => onLogIn({ user, password })}>
        <p class="muted">This cluster has users. The page shows what yours may see.</p>
        <Field label="User" value={user} onInput={setUser} autocomplete="username" required />
        <Field
          label="Password"
          type="password"
          value={password}
          onInput={setPassword}
          autocomplete="current-password"
        />
        <Problem text={refusedUser && "The user or the password is wrong."} />
        {!isSecureContext && <p class="note">Without TLS, the password travels in the clear.</p>}
        <button type="submit" class="primary">
          Log in
        </button>
      </Form>
    </Card>
  );
}
