// Inputs that keep their own text, and report a typed value. An empty one reports undefined.
import { type KeyboardEvent, useId, useState } from "react";
import { useAll } from "../api";

export interface ControlProps<T> {
  id?: string;
  name: string;
  required?: boolean;
  initial?: T;
  placeholder?: string;
  onChange: (value: T | undefined) => void;
}

export function Switch({ id, name, initial, onChange }: ControlProps<boolean>) {
  const [on, setOn] = useState(!!initial);
  const toggle = () => {
    setOn(!on);
    onChange(!on);
  };
  return <input id={id} name={name} type="checkbox" role="switch" aria-checked={on} checked={on} onChange={toggle} />;
}

export function Choice({
  options,
  initial,
  placeholder,
  onChange,
  ...rest
}: ControlProps<string> & { options: string[] }) {
  return (
    <select {...rest} defaultValue={initial ?? ""} onChange={(event) => onChange(event.target.value || undefined)}>
      {initial === undefined && <option value="">{placeholder ?? (rest.required ? "Choose…" : "Default")}</option>}
      {options.map((option) => (
        <option key={option}>{option}</option>
      ))}
    </select>
  );
}

// The names in one of the API's lists.
export const useNames = (path?: string) => useAll<{ name: string }>(path ?? null).data?.map(({ name }) => name) ?? [];

function Suggestions({ id, path }: { id: string; path?: string }) {
  return (
    <datalist id={id}>
      {useNames(path).map((name) => (
        <option key={name} value={name} />
      ))}
    </datalist>
  );
}

const verbatim = { autoComplete: "off", autoCapitalize: "none", spellCheck: false };

export function Text({
  suggest,
  initial,
  onChange,
  ...rest
}: ControlProps<string> & { suggest?: string; type?: string }) {
  const list = useId();
  return (
    <>
      <input
        {...rest}
        {...verbatim}
        list={suggest && list}
        defaultValue={initial}
        onChange={(event) => onChange(event.target.value || undefined)}
      />
      {suggest && <Suggestions id={list} path={suggest} />}
    </>
  );
}

export function Lines({ initial, onChange, ...rest }: ControlProps<string>) {
  return (
    <textarea
      {...rest}
      rows={3}
      defaultValue={initial}
      onChange={(event) => onChange(event.target.value || undefined)}
    />
  );
}

// A list of words. Enter, a space or a comma ends one, and the unfinished one counts too.
export function Words({
  suggest,
  initial,
  required,
  onChange,
  ...rest
}: ControlProps<string[]> & { suggest?: string }) {
  const list = useId();
  const [{ words, draft }, setState] = useState({ words: initial ?? [], draft: "" });
  function update(kept: string[], text: string) {
    const parts = text.split(/[\s,]+/);
    const draft = parts.pop() ?? "";
    const words = [...new Set([...kept, ...parts.filter(Boolean)])];
    setState({ words, draft });
    onChange(draft ? [...new Set([...words, draft])] : words);
  }
  function onKeyDown(event: KeyboardEvent) {
    if (event.key !== "Enter" || !draft) return;
    event.preventDefault();
    update(words, `${draft} `);
  }
  const remove = (word: string) =>
    update(
      words.filter((each) => each !== word),
      draft,
    );
  return (
    <span className="words">
      {words.map((word) => (
        <button key={word} type="button" aria-label={`Remove ${word}`} onClick={() => remove(word)}>
          {word} ×
        </button>
      ))}
      <input
        {...rest}
        {...verbatim}
        list={suggest && list}
        required={required && words.length === 0}
        value={draft}
        onChange={(event) => update(words, event.target.value)}
        onKeyDown={onKeyDown}
      />
      {suggest && <Suggestions id={list} path={suggest} />}
    </span>
  );
}
