import { View, h, type Child } from "../dom.js";

/** The ACL token stays in this tab, and is sent only as a header. */
export const token = {
  get: (): string => sessionStorage.getItem("consul-token") ?? "",
  set: (secret: string): void => sessionStorage.setItem("consul-token", secret),
};

/** The data centre in the page's address; empty for the agent's own. */
export const datacenter = new URLSearchParams(location.search).get("dc") ?? "";

const withParameter = (target: string, parameter: string): string => `${target}${target.includes("?") ? "&" : "?"}${parameter}`;
const readPause = 500, retryPause = 2000, callTimeout = 30_000;
const messageOf = (error: unknown): string => error instanceof Error ? error.message : String(error);

/** Calls the agent's API. A redirect is an error, because it would lead from a key such as `a/../b` to another key. */
export async function call(method: string, target: string, body: string | null = null, signal = AbortSignal.timeout(callTimeout)) {
  const url = `../v1/${datacenter === "" ? target : withParameter(target, `dc=${encodeURIComponent(datacenter)}`)}`;
  const response = await fetch(url, { method, body, signal, redirect: "error", headers: { "X-Consul-Token": token.get() } });
  const text = await response.text();
  const isMissing = response.status === 404 && method === "GET";
  if (isMissing && target.startsWith("internal/")) throw new Error("This list needs the servers to run the agent's release.");
  if (!response.ok && !isMissing) throw new Error(text || `Status ${response.status}`);
  // A key's flags have 64 bits, which a JavaScript number would round.
  const value: unknown = isMissing ? [] : JSON.parse(text.replace(/"Flags": ?(\d+)/g, '"Flags":"$1"'));
  return { value, index: response.headers.get("X-Consul-Index") ?? "0" };
}

export const link = (view: string, name: string, text = name): Child => h("a", { href: `#${view}/${encodeURIComponent(name)}` }, text);

export const tags = (names: readonly string[]): Child => names.map(name => [h("span", { class: "tag" }, name), " "]);

function textOf(child: Child): string {
  if (child instanceof Node) return child.textContent ?? "";
  return Array.isArray(child) ? child.map(textOf).join(" ") : String(child || "");
}

export function table(columns: readonly string[], rows: readonly (readonly Child[])[]): Child {
  if (rows.length === 0) return h("p", { class: "lead" }, "There are none, or the token may not read them.");
  return h("table", { class: "members" },
    h("thead", {}, h("tr", {}, columns.map(name => h("th", { scope: "col" }, name)))),
    h("tbody", {}, rows.map(cells => h("tr", {}, cells.map(cell => h("td", {}, cell))))));
}

/** A view that follows blocking queries, and shows the errors of its reads and writes. */
export abstract class LiveView extends View {
  private readonly errors = new Map<string, string>();
  private readonly unanswered = new Set<string>();
  private words: string[] = [];

  /** The name in the URL fragment: a service, a node or a key. */
  protected get subject(): string {
    return this.place[0] ?? "";
  }

  protected abstract body(): Child;

  protected override content(): Child {
    const errors = [...new Set(this.errors.values())];
    return [
      h("p", { id: "error", class: "trouble", role: "alert", hidden: errors.length === 0 }, errors.join(" ")),
      this.unanswered.size === 0 && this.body(),
    ];
  }

  protected override input(name: string, value: string): void {
    if (name !== "search") return;
    this.words = value.toLowerCase().split(/\s+/);
    this.draw();
  }

  /** A table with a search field. A row stays if it contains each word. */
  protected searchable(columns: readonly string[], rows: readonly (readonly Child[])[]): Child {
    const found = rows.filter(row => {
      const text = textOf(row).toLowerCase();
      return this.words.every(word => text.includes(word));
    });
    return [
      h("input", { id: "search", name: "search", type: "search", "aria-label": "Search", placeholder: "Search" }),
      rows.length > 0 && found.length === 0 ? h("p", { class: "lead" }, "Nothing matches the search.") : table(columns, found),
    ];
  }

  /** Hands each answer of a blocking query to `take`, until the view is closed. */
  protected async follow<T>(target: string, take: (value: T) => void): Promise<void> {
    const closed = new AbortController();
    this.until(() => closed.abort());
    this.unanswered.add(target);
    let index = "0";
    while (!closed.signal.aborted) {
      try {
        const answer = await call("GET", withParameter(target, `index=${index}`), null, closed.signal);
        index = answer.index;
        take(answer.value as T);
        this.unanswered.delete(target);
        this.errors.delete(target);
      } catch (error) {
        index = "0";
        this.errors.set(target, messageOf(error));
      }
      this.draw();
      await new Promise(resume => setTimeout(resume, index === "0" ? retryPause : readPause));
    }
  }

  /** Sends a write, and returns whether it was made. */
  protected async write(method: string, target: string, body: string | null = null): Promise<boolean> {
    this.errors.delete("write");
    try {
      const { value } = await call(method, target, body);
      if (value === false) this.errors.set("write", "Nothing was written: the key has changed since you opened it.");
    } catch (error) {
      this.errors.set("write", messageOf(error));
    }
    this.draw();
    return !this.errors.has("write");
  }
}
