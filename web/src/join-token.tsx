import { request, type Schema } from "./api";

// Creates a join token, and returns the instructions for the new machine.
export async function createToken(kind: "client" | "node", body: object) {
  const { token, address, minutes } = await request<Schema["NewToken"]>("POST", `/${kind}-tokens`, body);
  return (
    <>
      <p>Run this on the new machine. The token works once, within {minutes} minutes, and is not shown again.</p>
      <pre>
        claudefs {kind === "node" ? "setup --join" : "enroll"} {address} --token {token}
      </pre>
    </>
  );
}
