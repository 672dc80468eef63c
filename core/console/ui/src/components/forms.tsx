// Fields, dialogs, and the confirmation that precedes every change.
import type { ComponentChildren as Children } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { ApiError, asApiError } from "../lib/api";
import { refresh, useSession } from "../lib/hooks";
import { Failure, Notice } from "./layout";

export type Values = Record<string, string | undefined>;

export const formValues = (form: HTMLFormElement) =>
  Object.fromEntries(new FormData(form)) as Values;
export const optionalNumber = (text?: string) => (text ? Number(text) : undefined);
export const toast = (detail: string) => dispatchEvent(new CustomEvent("toast", { detail }));

/** Parses lines of `name=value`. */
export function pairs(text = ""): [string, string][] {
  return text
    .split(/\r?\n/)
    .filter((line) => line.trim())
    .map((line) => {
      const at = line.indexOf("=");
      if (at < 1) throw new ApiError(`Expected name=value, but found: ${line}`, 400);
      return [line.slice(0, at).trim(), line.slice(at + 1)];
    });
}

interface FieldProps {
  label: string;
  name: string;
  initial?: string;
  placeholder?: string;
  required?: boolean;
  type?: "number" | "password" | "datetime-local" | "search";
  min?: number;
  /** Makes it a text area. */
  rows?: number;
  class?: string;
}

export function Field({ label, initial, type, min, rows, class: className, ...rest }: FieldProps) {
  const shared = { id: useId(), defaultValue: initial, spellcheck: false, ...rest };
  return (
    <div class={`field ${className ?? ""}`}>
      <label for={shared.id}>{label}</label>
      {rows ? (
        <textarea {...shared} rows={rows} />
      ) : (
        <input {...shared} type={type as "text"} min={min} step={1} />
      )}
    </div>
  );
}

export function Select(props: {
  label: string;
  name?: string;
  options: (string | [value: string, label: string])[];
  value?: string;
  onChange?: (value: string) => void;
}) {
  const id = useId();
  const options = props.options.map((option) =>
    typeof option === "string" ? [option, option] : option,
  );
  return (
    <div class="field">
      <label for={id}>{props.label}</label>
      <select
        id={id}
        name={props.name}
        value={props.value}
        onChange={(event) => props.onChange?.(event.currentTarget.value)}
      >
        {options.map(([value, label]) => (
          <option key={value} value={value}>
            {label}
          </option>
        ))}
      </select>
    </div>
  );
}

export function Checkbox(props: {
  label: string;
  checked: boolean;
  onChange: (checked: boolean) => void;
}) {
  return (
    <label class="check">
      <input
        type="checkbox"
        checked={props.checked}
        onChange={(event) => props.onChange(event.currentTarget.checked)}
      />
      {props.label}
    </label>
  );
}

/** The field for an offset or a time, if the chosen kind of position needs one. */
export function PositionField({ kind, initial }: { kind: string; initial?: string }) {
  const shared = { name: "at", initial, required: true };
  if (kind === "offset")
    return <Field key={kind} label="Offset" type="number" min={0} {...shared} />;
  return kind === "time" ? (
    <Field key={kind} label="Time (UTC)" type="datetime-local" {...shared} />
  ) : null;
}

export function position(kind: string, at = "") {
  if (kind === "offset") return { offset: Number(at) };
  return kind === "time" ? { time: Date.parse(`${at}Z`) } : kind;
}

export function Dialog(props: {
  title: string;
  class?: string;
  onClose: () => void;
  children: Children;
}) {
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const opener = document.activeElement as HTMLElement | null;
    dialog.current?.showModal();
    return () => queueMicrotask(() => opener?.focus());
  }, []);
  return (
    <dialog ref={dialog} class={props.class} aria-label={props.title} onClose={props.onClose}>
      <div class="stack">
        <h2>{props.title}</h2>
        {props.children}
      </div>
    </dialog>
  );
}

export function Form(props: {
  submit: string;
  danger?: boolean;
  onSubmit: (values: Values) => Promise<void>;
  onCancel?: () => void;
  children: Children;
}) {
  const [state, setState] = useState<{ busy?: boolean; error?: ApiError }>({});
  const submit = (form: HTMLFormElement) => {
    setState({ busy: true });
    props.onSubmit(formValues(form)).then(
      () => setState({}),
      (error) => setState({ error: asApiError(error) }),
    );
  };
  return (
    <form
      class="stack"
      onSubmit={(event) => {
        event.preventDefault();
        if (!state.busy) submit(event.currentTarget);
      }}
    >
      {props.children}
      <Failure error={state.error} />
      <div class="actions">
        {props.onCancel && (
          <button type="button" disabled={state.busy} onClick={props.onCancel}>
            Cancel
          </button>
        )}
        <button
          type="submit"
          class={props.danger ? "primary danger" : "primary"}
          aria-disabled={state.busy}
        >
          {props.submit}
        </button>
      </div>
    </form>
  );
}

/** One step of a change. `run` returns a success message, or the next step. */
export interface Step {
  submit: string;
  danger?: boolean;
  children: Children;
  run: (values: Values) => Promise<string | Step>;
}

/** A button that opens the dialog of a change. A read-only console does not show it. */
export function Action(props: Step & { label: string; title?: string; primary?: boolean }) {
  // The step is captured, so that a refresh cannot alter what the user is confirming.
  const [step, setStep] = useState<Step & { title?: string }>();
  if (!useSession().write) return null;
  const close = () => setStep(undefined);
  const advance = (result: string | Step) => {
    if (typeof result !== "string")
      return setStep((open) => open && { ...result, title: open.title });
    close();
    if (result) toast(result);
    refresh();
  };
  return (
    <>
      <button
        type="button"
        class={props.primary ? "primary" : undefined}
        onClick={() => setStep(props)}
      >
        {props.label}
      </button>
      {step && (
        <Dialog key={step.submit} title={step.title ?? props.label} onClose={close}>
          <Form
            submit={step.submit}
            danger={step.danger}
            onSubmit={(values) => step.run(values).then(advance)}
            onCancel={close}
          >
            {step.children}
          </Form>
        </Dialog>
      )}
    </>
  );
}

/** An action that cannot be undone. The user confirms it by typing the resource's name. */
export function DestructiveAction(props: {
  verb: string;
  kind: string;
  name: string;
  run: () => Promise<string>;
  children: Children;
}) {
  const { verb, kind, name } = props;
  const run = async ({ confirmation }: Values) => {
    if (confirmation !== name) throw new ApiError("The name does not match.", 400);
    return props.run();
  };
  return (
    <Action label={verb} title={`${verb} ${name}`} submit={`${verb} ${kind}`} danger run={run}>
      <Notice tone="warn">{props.children}</Notice>
      <Field label={`Type the ${kind}'s name to confirm`} name="confirmation" required={!!name} />
    </Action>
  );
}
