import {
  type FormEvent,
  type InputHTMLAttributes,
  isValidElement,
  type ReactNode,
  useEffect,
  useRef,
  useState,
} from "react";
import { type Schema, useHasRole } from "./api";
import { Failure } from "./widgets";

// The fields that are not empty.
export type Values = Record<string, string>;

export function Input({ label, ...rest }: { label: string } & InputHTMLAttributes<HTMLInputElement>) {
  return (
    <label>
      {label}
      <input autoComplete="off" {...rest} />
    </label>
  );
}

export function Select(props: {
  label: string;
  name: string;
  options: string[];
  initial?: string;
  onChange?: (value: string) => void;
}) {
  return (
    <label>
      {props.label}
      <select name={props.name} defaultValue={props.initial} onChange={(event) => props.onChange?.(event.target.value)}>
        {props.options.map((option) => (
          <option key={option}>{option}</option>
        ))}
      </select>
    </label>
  );
}

export function Checkbox({ label, ...rest }: { label: string } & InputHTMLAttributes<HTMLInputElement>) {
  return (
    <label className="checkbox">
      <input type="checkbox" {...rest} />
      {label}
    </label>
  );
}

export function More({ children }: { children: ReactNode }) {
  return (
    <details>
      <summary>More options</summary>
      <div className="fields">{children}</div>
    </details>
  );
}

// For actions that cannot be undone: the browser submits the form only if the user has typed `word`.
export function Confirm({ word }: { word: string }) {
  const pattern = word.replace(/[\\^$.*+?()[\]{}|/]/g, "\\$&");
  return <Input label={`Type ${word} to confirm`} name="confirmation" pattern={pattern} required />;
}

export const words = (text = "") => text.split(/[\s,]+/).filter(Boolean);
export const optionalNumber = (text?: string) => (text === undefined ? undefined : Number(text));

export function NewPassword({ required = true }) {
  return (
    <Input
      label="New password (at least 12 characters)"
      name="password"
      type="password"
      autoComplete="new-password"
      minLength={12}
      required={required}
    />
  );
}

interface FormProps {
  verb: string;
  danger?: boolean;
  // If it resolves to an element, the dialog stays open and shows that.
  submit: (values: Values) => Promise<unknown>;
  children?: ReactNode;
}

export function Form({ verb, danger, submit, close, children }: FormProps & { close?: () => void }) {
  const [{ busy, error, result }, setState] = useState<{ busy?: boolean; error?: string; result?: ReactNode }>({});
  async function onSubmit(event: FormEvent<HTMLFormElement>) {
    event.preventDefault();
    const filled = [...new FormData(event.currentTarget)].filter(([, value]) => value !== "");
    setState({ busy: true });
    try {
      const result = await submit(Object.fromEntries(filled) as Values);
      if (isValidElement(result)) setState({ result });
      else close?.();
    } catch (failure) {
      setState({ error: (failure as Error).message });
    }
  }
  if (result)
    return (
      <div className="fields" role="status">
        {result}
        <footer>
          <button type="button" className="primary" onClick={close} ref={(button) => button?.focus()}>
            Close
          </button>
        </footer>
      </div>
    );
  return (
    <form onSubmit={onSubmit}>
      {children}
      <Failure error={error} />
      <footer>
        {close && (
          <button type="button" onClick={close}>
            Cancel
          </button>
        )}
        <button type="submit" className={danger ? "danger" : "primary"} disabled={busy}>
          {busy ? "Working…" : verb}
        </button>
      </footer>
    </form>
  );
}

// A button whose dialog says what will happen, and asks. Users without the role do not see it.
export function Action(props: FormProps & { title: string; needs: Schema["Role"]; label?: string; primary?: boolean }) {
  const [open, setOpen] = useState(false);
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => {
    if (open) dialog.current?.showModal();
  }, [open]);
  if (!useHasRole(props.needs)) return null;
  return (
    <>
      <button type="button" className={props.primary ? "primary" : ""} onClick={() => setOpen(true)}>
        {props.label ?? props.verb}
      </button>
      {open && (
        <dialog ref={dialog} aria-label={props.title} onClose={() => setOpen(false)}>
          <h2>{props.title}</h2>
          <Form {...props} close={() => dialog.current?.close()} />
        </dialog>
      )}
    </>
  );
}
