import type { About, Changes, Leader, OrderAnswer, Overview, Path, Quorum, Refusal, Trouble, Verdict, Why } from "./model.js";

/** Views that every page gets. */
interface Shared {
  about: About;
  quorum: Quorum;
  overview: Overview;
  names: readonly string[];
  /** One letter for each node: 0 to 9 for how full it is, c cordoned, p under pressure, x silent. */
  nodes: string;
  leaders: readonly Leader[];
}

/** Answers to the questions of the open view. */
interface Answers {
  why: Why;
  verdicts: readonly Verdict[];
  changes: Changes;
  path: Path;
}

/** `lost`: the stream broke (true) or is back. */
type Events = Shared & Answers & { lost: boolean };
type Questions = { readonly [K in keyof Answers]?: { readonly [name: string]: string } };

const shared = ["about", "quorum", "overview", "names", "nodes", "leaders"] as const;
const answers = ["why", "verdicts", "changes", "path"] as const;
const listeners = new Map<string, Set<() => void>>();
const states = new Map<string, unknown>();
const troubles = new Map<string, Refusal>();
let questions: Questions = {};
let asked = 0;

/** The newest state of a view; null before the first one. */
export const stateOf = <K extends keyof Events>(name: K): Events[K] | null => states.get(name) as Events[K] | undefined ?? null;

/** Why a view cannot be read now; null when it can. */
export const troubleOf = (name: keyof Events): Refusal | null => troubles.get(name) ?? null;

/** Calls the listener with each new state or trouble of the views, until the returned function is called. */
export function listen(names: readonly (keyof Events)[], listener: () => void): () => void {
  for (const name of names) listeners.set(name, (listeners.get(name) ?? new Set()).add(listener));
  return () => names.forEach(name => listeners.get(name)?.delete(listener));
}

function tell(name: string, state: unknown, trouble?: Refusal): void {
  states.set(name, state);
  if (trouble === undefined) troubles.delete(name);
  else troubles.set(name, trouble);
  for (const listener of listeners.get(name) ?? []) listener();
}

/** Undoes RowDelta.cs: `[first, count]` in a list stands for rows of the previous state. */
function whole(delta: unknown, before: unknown): unknown {
  const rows = (list: unknown, old: unknown): unknown => !Array.isArray(list) ? list
    : list.flatMap(row => Array.isArray(row) ? (old as unknown[]).slice(row[0], row[0] + row[1]) : [row]);
  return typeof delta !== "object" || delta === null || Array.isArray(delta) ? rows(delta, before)
    : Object.fromEntries(Object.entries(delta).map(([name, list]) => [name, rows(list, (before as Record<string, unknown> | undefined)?.[name])]));
}

/** Opens the stream of events. The browser itself connects again after a break. */
export function connect(): void {
  const stream = new EventSource("/events");
  stream.onopen = () => tell("lost", false);
  stream.onerror = () => tell("lost", true);
  const isStale = (name: string, event: MessageEvent) => answers.some(a => a === name) && event.lastEventId !== String(asked);
  for (const name of [...shared, ...answers]) {
    stream.addEventListener(name, event => {
      if (isStale(name, event)) return;
      tell(name, whole(JSON.parse(event.data), states.get(name)));
      if (name === "about") send(); // a new stream knows no questions
    });
  }
  stream.addEventListener("trouble", event => {
    const trouble = JSON.parse(event.data) as Trouble;
    if (!isStale(trouble.view, event)) tell(trouble.view, states.get(trouble.view), trouble);
  });
  document.addEventListener("visibilitychange", send);
}

/**
 * Replaces the questions whose answers the stream brings.
 * @param keeps The former answers stay until there are new ones, so that the page does not flicker while a slider moves.
 */
export function follow(next: Questions, keeps = false): void {
  for (const name of keeps ? [] : answers) {
    states.delete(name);
    troubles.delete(name);
  }
  questions = next;
  send();
}

function send(): void {
  const about = stateOf("about");
  if (!about?.hasCluster) return;
  const paths = Object.entries(document.hidden ? {} : questions).map(([name, query]) => `/${name}?${new URLSearchParams(query)}`);
  fetch("/follow", { method: "POST", body: JSON.stringify({ stream: about.stream, number: ++asked, questions: paths }) })
    .then(answer => tell("lost", !answer.ok), () => tell("lost", true));
}

/** Sends an order of a button. */
export async function order(path: string, body: object): Promise<OrderAnswer> {
  const answer = await fetch(path, { method: "POST", body: JSON.stringify(body) });
  return await answer.json() as OrderAnswer;
}
