import { type Page, type Schema, usePoll } from "./api";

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
