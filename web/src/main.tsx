import { useEffect, useState } from "react";
import { createRoot } from "react-dom/client";
import { events, OperationsContext, request, type Schema, UserContext, usePoll } from "./api";
import { Form, Input } from "./form";
import { Brand, Shell } from "./shell";
import { Failure } from "./widgets";

// The page to open after single sign-on, whose redirects lose the URL's fragment.
const returnKey = "claudefs-return";

function SignIn({ done }: { done: (user: Schema["User"]) => void }) {
  const methods = usePoll<Schema["SignInMethods"]>("/session/methods").data;
  return (
    <main className="card sign-in">
      <Brand />
      {methods?.oidc && (
        <>
          <a
            className="button primary"
            href="api/v1/oidc/login"
            onClick={() => sessionStorage.setItem(returnKey, location.hash)}
          >
            Sign in with single sign-on
          </a>
          <p className="muted">Or use a local account:</p>
        </>
      )}
      <Form verb="Sign in" submit={(values) => request<Schema["Session"]>("POST", "/session", values).then(done)}>
        <Input label="User name" name="name" autoComplete="username" autoCapitalize="none" required autoFocus />
        <Input label="Password" name="password" type="password" autoComplete="current-password" required />
      </Form>
      <p className="muted">
        First time? Sign in as <code>admin</code>, with the password in the gateway's <code>initial-password</code>{" "}
        file.
      </p>
    </main>
  );
}

function SignedIn() {
  const [table, setTable] = useState<Schema["Operations"]>();
  const { data, error } = usePoll<Schema["Operations"]>(table ? null : "/operations", 3);
  if (data && !table) setTable(data);
  if (!table) return <Failure error={error} />;
  return (
    <OperationsContext.Provider value={table}>
      <Shell />
    </OperationsContext.Provider>
  );
}

function App() {
  const [user, setUser] = useState<Schema["User"] | null>();
  useEffect(() => {
    const signOut = () => setUser(null);
    request<Schema["User"]>("GET", "/session").then(setUser, signOut);
    events.addEventListener("signed-out", signOut);
    return () => events.removeEventListener("signed-out", signOut);
  }, []);
  if (user === undefined) return null;
  if (user === null) return <SignIn done={setUser} />;
  return (
    <UserContext.Provider value={user}>
      <SignedIn />
    </UserContext.Provider>
  );
}

const returnTo = sessionStorage.getItem(returnKey);
if (returnTo && !location.hash) history.replaceState(null, "", returnTo);
sessionStorage.removeItem(returnKey);
createRoot(document.getElementById("root") as HTMLElement).render(<App />);
