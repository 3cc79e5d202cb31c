// Dialogs and plain fields. The forms of the server's operations are built in operation.tsx.
import {
  type FormEvent,
  type InputHTMLAttributes,
  isValidElement,
  type ReactNode,
  useEffect,
  useRef,
  useState,
} from "react";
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

// For a whole number. An input of type "number" would silently drop other keys.
export const digitsOnly = { inputMode: "numeric", pattern: "\\d+", title: "Digits only" } as const;

export function Select(props: { label: string; name: string; options: Record<string, string>; initial?: string }) {
  return (
    <label>
      {props.label}
      <select name={props.name} defaultValue={props.initial}>
        {Object.entries(props.options).map(([value, text]) => (
          <option key={value} value={value}>
            {text}
          </option>
        ))}
      </select>
    </label>
  );
}

export const asOptions = (values: readonly string[]) => Object.fromEntries(values.map((value) => [value, value]));

// For actions that cannot be undone: the browser submits the form only if the user has typed `word`.
export function Confirm({ word }: { word: string }) {
  const pattern = word.replace(/[\\^$.*+?()[\]{}|/]/g, "\\$&");
  return <Input label={`Type ${word} to confirm`} name="confirmation" pattern={pattern} required />;
}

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

// The browser cannot point at an invalid field that is folded away.
const reveal = (field: Element) => field.closest("details")?.setAttribute("open", "");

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
      <div className="result" role="status">
        {result}
        <footer>
          <button type="button" className="primary" onClick={close} ref={(button) => button?.focus()}>
            Close
          </button>
        </footer>
      </div>
    );
  return (
    <form onSubmit={onSubmit} onInvalidCapture={(event) => reveal(event.target as Element)}>
      {children}
      <footer>
        <Failure error={error} />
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

export interface ButtonProps {
  title: string;
  label?: string; // of the button; the verb by default
  verb: string;
  primary?: boolean;
  wide?: boolean;
  hidden?: boolean; // only the button, so that an open dialog can still show its result
}

export function DialogButton(props: ButtonProps & { content: (close: () => void) => ReactNode }) {
  const [open, setOpen] = useState(false);
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => {
    if (open) dialog.current?.showModal();
  }, [open]);
  return (
    <>
      {!props.hidden && (
        <button
          type="button"
          aria-haspopup="dialog"
          className={props.primary ? "primary" : ""}
          onClick={() => setOpen(true)}
        >
          {props.label ?? props.verb}
        </button>
      )}
      {open && (
        <dialog
          ref={dialog}
          className={props.wide ? "wide" : ""}
          aria-label={props.title}
          onClose={() => setOpen(false)}
        >
          <h2>{props.title}</h2>
          {props.content(() => dialog.current?.close())}
        </dialog>
      )}
    </>
  );
}

// For the gateway's own routes (sessions, users and API tokens), which are not in the table of operations.
export function Action(props: FormProps & ButtonProps) {
  return <DialogButton {...props} content={(close) => <Form {...props} close={close} />} />;
}
