import { createContext, type ReactNode, useContext } from "react";
import { type Page, type Schema, usePoll } from "./api";
import { Pending } from "./widgets";

const InitialVolume = createContext("default");
export const useInitialVolume = () => useContext(InitialVolume);

// A tenant's users cannot see the volume `default`, so their pages start with one of their own.
export function WithTenantVolume({ children }: { children: ReactNode }) {
  const { data, error } = usePoll<Page<Schema["Volume"]>>("/volumes?limit=1000");
  if (!data) return <Pending error={error} />;
  const first = data.items.find((volume) => volume.state === "active");
  if (!first) return <p className="card empty">Your tenant has no volumes yet.</p>;
  return <InitialVolume.Provider value={first.name}>{children}</InitialVolume.Provider>;
}

export function VolumeChooser(props: { value: string; onChange: (name: string) => void }) {
  const volumes = usePoll<Page<Schema["Volume"]>>("/volumes?limit=1000").data?.items;
  return (
    <select aria-label="Volume" value={props.value} onChange={(event) => props.onChange(event.target.value)}>
      {volumes?.map(({ id, name }) => (
        <option key={id}>{name}</option>
      ))}
    </select>
  );
}
