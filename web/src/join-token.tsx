import type { Schema } from "./api";
import { Copyable } from "./widgets";

// The instructions for a new machine, which runs `claudefs COMMAND`.
export function joinInstructions(command: string, { token, address, minutes }: Schema["NewToken"]) {
  return (
    <>
      <p>Run this on the new machine. The token works once, within {minutes} minutes, and is not shown again.</p>
      <Copyable text={`claudefs ${command} ${address} --token ${token}`} />
    </>
  );
}
