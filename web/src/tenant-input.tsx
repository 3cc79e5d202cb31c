import { useId } from "react";
import { type Page, type Schema, usePoll } from "./api";
import { Input } from "./form";

export function TenantInput({ label }: { label: string }) {
  const list = useId();
  const tenants = usePoll<Page<Schema["Tenant"]>>("/tenants?limit=1000").data?.items;
  return (
    <>
      <Input label={label} name="tenant" list={list} autoCapitalize="none" />
      <datalist id={list}>
        {tenants?.map(({ name }) => (
          <option key={name} value={name} />
        ))}
      </datalist>
    </>
  );
}
