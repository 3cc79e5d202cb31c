// A button and dialog for one of the server's operations. Its fields, its warning and who sees it come from
// GET /operations, so a new argument or policy needs no change here.
import { type ReactNode, useContext, useState } from "react";
import { OperationsContext, request, type Schema, useOperations, useTenant, withQuery } from "./api";
import { type Argument, Field, type Value } from "./fields/field";
import { type ButtonProps, Confirm, DialogButton, Form } from "./form";
import { sentence } from "./format";
import { Prose } from "./widgets";

export type Arguments = Record<string, Value>;
type Dependent<T> = T | ((values: Arguments) => T);

interface Props<Result> extends ButtonProps {
  route: string; // such as "DELETE /volumes/{volume}"
  at?: string | number; // what stands for {volume}. Without it the form asks
  given?: Arguments; // sent, but not asked for
  creates?: boolean; // with a route that also changes: the server then refuses what exists
  current?: object; // the values that the fields start with. A PATCH sends only those that were changed
  only?: Dependent<string[]>; // for operations that serve several buttons
  first?: string[]; // in this order; the other optional fields go under "More options"
  narrow?: Record<string, Pick<Partial<Argument>, "choices" | "required">>; // what this use allows
  labels?: Record<string, string>;
  confirm?: Dependent<string | undefined>; // a word to type
  danger?: boolean;
  // If it returns an element, the dialog stays open and shows that.
  done?: (result: Result, values: Arguments) => unknown;
  children?: Dependent<ReactNode>; // what will happen
  caution?: Dependent<ReactNode>; // shown above the confirmation
  extra?: Argument[]; // asked for and passed to `done`, but not sent
}

const subjectIn = (path: string) => /{(\w+)}/.exec(path)?.[1];
const isUnset = (value: Value) => value === undefined || value === "" || (Array.isArray(value) && value.length === 0);

function send<Result>({ method, path, arguments: declared }: Schema["Operation"], at: Value, values: Arguments) {
  const part = (place: string) =>
    Object.fromEntries(declared.filter((each) => each.in === place).map(({ name }) => [name, values[name]]));
  const target = withQuery(path.replace(/{\w+}/, encodeURIComponent(`${at}`)), part("query"));
  return request<Result>(method, target, declared.some((each) => each.in === "body") ? part("body") : undefined);
}

function useAsked(
  operation: Schema["Operation"],
  { at, given = {} }: Pick<Props<unknown>, "at" | "given">,
): Argument[] {
  const isTenant = !!useTenant();
  const { policies } = useContext(OperationsContext);
  const isFixed = ({ name, policy }: Argument) =>
    operation.method === "PATCH" && policy && policies.some(({ key, fixed }) => key === name && fixed);
  const asked = operation.arguments.filter(
    (each) => !(each.name in given) && each.name !== "create_only" && (each.tenants || !isTenant) && !isFixed(each),
  );
  const name = subjectIn(operation.path);
  if (!name || at !== undefined) return asked;
  return [{ name, in: "body", type: "text", help: "", required: true, tenants: true }, ...asked];
}

function OperationForm<Result>(props: Props<Result> & { operation: Schema["Operation"]; close: () => void }) {
  const { operation, first } = props;
  const isPatch = operation.method === "PATCH";
  // Polling must not change what an open form shows or sends.
  const [current] = useState((props.current ?? {}) as Arguments);
  const [changes, setChanges] = useState<Arguments>({});
  const values = { ...current, ...changes, ...props.given };
  const resolve = <T,>(each: Dependent<T>) => (each instanceof Function ? each(values) : each);
  const only = resolve(props.only);
  const asked = [...useAsked(operation, props), ...(props.extra ?? [])]
    .filter(({ name }) => !only || only.includes(name))
    .map((argument) => ({ ...argument, ...props.narrow?.[argument.name] }));

  // In a PATCH, 0 stands for "no limit", so it is shown as an empty field, and emptying one sends it.
  const initialOf = ({ name, default: usual }: Argument) =>
    isPatch ? current[name] || undefined : (current[name] ?? (usual as Value));
  function sentValue(argument: Argument): Value {
    const { name, type, required } = argument;
    if (isPatch && !required) {
      if (!(name in changes) || changes[name] === initialOf(argument)) return undefined;
      return changes[name] ?? (type === "integer" ? 0 : undefined);
    }
    const value = name in changes ? changes[name] : current[name];
    return isUnset(value) || (value === false && !required && !argument.default) ? undefined : value;
  }
  async function submit() {
    const entered = Object.fromEntries(asked.map((each) => [each.name, sentValue(each)]));
    if (isPatch && asked.length > 0 && asked.every(({ name, required }) => required || entered[name] === undefined))
      throw new Error("No setting was changed.");
    const sent: Arguments = { ...entered, ...props.given, create_only: props.creates };
    const result = await send<Result>(operation, props.at ?? sent[subjectIn(operation.path) ?? ""], sent);
    return props.done?.(result, sent);
  }

  const field = (argument: Argument) => (
    <Field
      key={argument.name}
      argument={argument}
      label={props.labels?.[argument.name]}
      initial={argument.name in changes ? changes[argument.name] : initialOf(argument)}
      onChange={(value) => setChanges((before) => ({ ...before, [argument.name]: value }))}
    />
  );
  const more = asked.filter(({ name, required }) => first && !required && !first.includes(name));
  const rank = ({ name }: Argument) => first?.indexOf(name) ?? 0;
  const shown = asked.filter((each) => !more.includes(each)).sort((a, b) => rank(a) - rank(b));
  const word = resolve(props.confirm);
  const warning = props.danger !== false && operation.warning;
  return (
    <Form verb={props.verb} danger={props.danger ?? !!(warning || word)} submit={submit} close={props.close}>
      {resolve(props.children) ??
        (warning && (
          <p>
            <Prose text={sentence(warning)} />
          </p>
        ))}
      {shown.length > 0 && <div className="fields">{shown.map(field)}</div>}
      {more.length > 0 && (
        <details>
          <summary>More options</summary>
          <div className="fields">{more.map(field)}</div>
        </details>
      )}
      {resolve(props.caution)}
      {word && <Confirm word={word} />}
    </Form>
  );
}

export function Operation<Result = unknown>(props: Props<Result>) {
  const operation = useOperations()(props.route);
  if (!operation.allowed) return null;
  return (
    <DialogButton {...props} content={(close) => <OperationForm {...props} operation={operation} close={close} />} />
  );
}
