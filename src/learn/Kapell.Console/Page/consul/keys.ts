import { h, type Child } from "../dom.js";
import { LiveView, link } from "./agent.js";

interface Entry { Value: string | null; Flags: string; ModifyIndex: number; Session?: string }
interface Lock { Key: string; Session: { ID: string; Name: string; Node: string; TTL: string } }

const route = (key: string): string => `kv/${encodeURIComponent(key)}`;
const folderOf = (key: string): string => key.slice(0, key.lastIndexOf("/") + 1);

/** Renders a key with a link for each folder above it. */
function heading(key: string): Child {
  const names = key.split("/");
  const folders = names.slice(0, -1).map((name, i) => [" / ", link("keys", `${names.slice(0, i + 1).join("/")}/`, name)]);
  return [key !== "" && h("p", { class: "place" }, link("keys", "", "Keys"), folders), h("h1", {}, key || "Keys")];
}

/** Returns a value as text; null if a text area would not give the same bytes back. */
function editable(base64: string): string | null {
  const text = new TextDecoder("utf-8", { ignoreBOM: true }).decode(Uint8Array.from(atob(base64), byte => byte.charCodeAt(0)));
  return /[\0\r\uFFFD]/.test(text) ? null : text;
}

export class FolderView extends LiveView {
  private keys: string[] = [];

  protected override start(): void {
    this.follow<string[]>(`${route(this.subject)}?keys&separator=/`, keys => this.keys = keys.filter(key => key !== this.subject));
  }

  protected override body(): Child {
    return [
      heading(this.subject),
      h("form", { id: "new" }, h("label", {}, "New key", h("input", { name: "key", required: true })), h("button", { class: "main" }, "Create")),
      this.searchable(["Key"], this.keys.map(key => [link("keys", key, key.slice(this.subject.length))])),
    ];
  }

  protected override submit(form: FormData): void {
    location.hash = `keys/${encodeURIComponent(this.subject + String(form.get("key")))}`;
  }
}

/** Edits one key. A write is a compare-and-swap on the version that the editor shows, so it overwrites nobody's change. */
export class KeyView extends LiveView {
  private latest: Entry | undefined;
  private shown: Entry | undefined;
  private isEdited = false;

  protected override start(): void {
    this.addEventListener("input", () => {
      this.isEdited = true;
      this.draw();
    });
    this.follow<Entry[]>(route(this.subject), ([entry]) => {
      this.latest = entry;
      if (!this.isEdited) this.shown = entry;
    });
  }

  protected override body(): Child {
    const base64 = this.shown?.Value ?? "";
    const text = editable(base64);
    return [
      heading(this.subject),
      h("p", { id: "state", class: "lead", role: "status" }, this.state(), this.latest?.Session && ` Locked by session ${this.latest.Session}.`),
      h("form", { id: `version${this.version}` },
        h("label", {}, text === null ? "Value in base64: it is binary, or has carriage returns" : "Value",
          h("textarea", { name: "value", rows: 14, spellcheck: "false", readonly: text === null }, text ?? base64)),
        text !== null && h("button", { class: "main" }, "Save"),
        this.shown && h("button", { type: "button", "data-do": "delete" }, "Delete")),
    ];
  }

  protected override async submit(form: FormData): Promise<void> {
    const target = `${route(this.subject)}?cas=${this.version}&flags=${this.shown?.Flags ?? 0}`;
    if (!await this.write("PUT", target, String(form.get("value")))) return;
    this.isEdited = false;
    this.shown = this.latest;
    this.draw();
  }

  protected override async act(): Promise<void> {
    if (confirm(`Delete the key ${this.subject}?`) && await this.write("DELETE", `${route(this.subject)}?cas=${this.version}`)) {
      location.hash = `keys/${encodeURIComponent(folderOf(this.subject))}`;
    }
  }

  private get version(): number {
    return this.shown?.ModifyIndex ?? 0;
  }

  private state(): string {
    if (this.latest?.ModifyIndex !== this.shown?.ModifyIndex) return "The key has changed meanwhile. Copy your text, and reload the page.";
    return this.isEdited || this.shown === undefined ? "Not saved yet." : `Saved at index ${this.version}.`;
  }
}

export class LocksView extends LiveView {
  private locks: Lock[] = [];

  protected override start(): void {
    this.follow<Lock[]>("internal/ui/locks", locks => this.locks = locks);
  }

  protected override body(): Child {
    const rows = this.locks.map(({ Key: key, Session: session }) => [
      link("keys", key), [session.Name, h("pre", {}, session.ID)], link("nodes", session.Node), session.TTL,
      h("button", { "data-do": "end", "data-on": session.ID }, "End session"),
    ]);
    return [h("h1", {}, "Locks"), this.searchable(["Key", "Session", "Node", "TTL", ""], rows)];
  }

  protected override act(_verb: string, session: string): void {
    if (confirm(`End the session ${session}? It loses all its locks.`)) this.write("PUT", `session/destroy/${session}`);
  }
}
