// Asks for a password, or for the token of the console's link.
import { Field, Form, Select, type Values } from "../components/forms";
import { ApiError, call, setToken } from "../lib/api";
import type { Session } from "../lib/hooks";

export function SignIn({ mechanisms }: Session) {
  const withPassword = async (values: Values) => {
    const credentials = { mechanism: mechanisms[0], ...values };
    const { token } = await call<{ token: string }>("session/sign-in", credentials).catch(
      (error) => {
        throw /invalid (credentials|username)/i.test(error.message)
          ? new ApiError("The user or password is wrong.", 401)
          : error;
      },
    );
    setToken(token);
  };
  const withToken = async ({ token = "" }: Values) => {
    setToken(token.trim().replace(/.*token=/, ""));
    if (!(await call<Session>("session")).authenticated)
      throw new ApiError("The token is not valid.", 401);
  };
  return (
    <main class="card sign-in stack">
      <h1 class="row">
        <img src="icon.svg" alt="" width={28} />
        Sign in to Wellhead
      </h1>
      {mechanisms.length ? (
        <Form submit="Sign in" onSubmit={withPassword}>
          <p class="muted">Use your account on the cluster.</p>
          <Field label="User" name="user" required />
          <Field label="Password" name="password" type="password" required />
          {mechanisms.length > 1 && (
            <Select label="SASL mechanism" name="mechanism" options={mechanisms} />
          )}
        </Form>
      ) : (
        <Form submit="Sign in" onSubmit={withToken}>
          <p class="muted">
            Open the link that the console printed when it started, or paste its token.
          </p>
          <Field label="Token" name="token" type="password" required />
        </Form>
      )}
    </main>
  );
}
