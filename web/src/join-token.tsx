import type { Schema } from "./api";
import { plural } from "./format";
import { Copyable } from "./widgets";

// The instructions for a new machine, which runs `claudefs COMMAND`.
export function joinInstructions(command: string, { token, address, minutes, machines }: Schema["NewToken"]) {
  return (
    <>
      {machines ? (
        <p>
          Run this on each machine, also after a reboot. The token works for {plural(machines, "machine")} of its
          networks, and is not shown again.
        </p>
      ) : (
        <p>Run this on the new machine. The token works once, within {minutes} minutes, and is not shown again.</p>
      )}
      <Copyable text={`claudefs ${command} ${address} --token ${token}`} />
    </>
  );
}
