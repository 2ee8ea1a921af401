import { View, h, type Child } from "./dom.js";
import { clock, t } from "./language.js";
import { follow, listen, stateOf, troubleOf } from "./live.js";
import type { Changes } from "./model.js";
import { ago, deed, gapNotes, revision } from "./parts.js";

const [second, week, steps] = [1000, 7 * 86400 * 1000, 1000];
/** Converts a slider step to milliseconds ago, on a logarithmic scale from one second to one week. */
const toAgo = (step: number): number => step === 0 ? 0 : second * Math.pow(week / second, step / steps);
const toStep = (ago: number): number => ago <= second ? 0 : Math.round(steps * Math.log(ago / second) / Math.log(week / second));

const marks = [["week", 604800], ["day", 86400], ["hour", 3600], ["minute", 60], ["now", 0]] as const;
/** The debounce delay, in milliseconds, between the last slider or key input and the query. */
const rest = 150;

/** The Changes view: the diff between two points in time for the cluster, a namespace, a kind or an object. */
export class ChangesView extends View {
  private from = toStep(10 * 60 * 1000);
  private to = 0;
  private namespace = "";
  private object = "";
  private askedAt = 0;
  private timer = 0;

  protected override start(): void {
    const [kind, namespace, name] = this.place;
    if (name !== undefined) [this.object, this.namespace] = [`${kind}/${name}`, namespace === "-" ? "" : namespace ?? ""];
    this.until(listen(["changes"], () => this.draw()));
    this.until(() => clearTimeout(this.timer));
    this.ask();
  }

  protected override content(): Child {
    const texts = t().changes;
    // A range that ends now moves with the clock. Any other range stays fixed at the time it was chosen.
    const now = this.to === 0 ? Date.now() : this.askedAt;
    const moment = (step: number) => step === 0 ? texts.now : ago(new Date(now - toAgo(step)).toISOString());
    const slider = (name: "from" | "to") =>
      h("input", { type: "range", name, min: 0, max: steps, step: 5, value: steps - this[name], "aria-label": texts[name], "aria-valuetext": moment(this[name]) });
    const place = (step: number) => String(1 - step / steps);
    const filter = (name: "namespace" | "object", label: string, placeholder: string) =>
      h("label", {}, label, h("input", { name, placeholder, value: this[name], autocomplete: "off", spellcheck: "false" }));
    const [answer, trouble] = [stateOf("changes"), troubleOf("changes")];
    return [
      h("h1", { id: "count", class: answer === null && trouble === null ? "asking" : null },
        answer === null || trouble !== null ? texts.title : answer.isCut ? texts.many(answer.writes.length + answer.quiet)
          : answer.writes.length === 0 && (answer.gaps.length > 0 || answer.begin === null || Date.parse(answer.begin) > now - toAgo(this.from)) ? texts.noneRecorded
          : texts.count(answer.writes.length)),
      h("form", { id: "time", class: "time" },
        h("div", { class: "slider" },
          h("p", { "aria-hidden": "true" }, h("b", {}, moment(this.from)), " → ", h("b", {}, moment(this.to))),
          h("div", { class: "span", style: { "--from": place(this.from), "--to": place(this.to) } }, slider("from"), slider("to")),
          h("div", { class: "marks", "aria-hidden": "true" }, marks.map(([unit, seconds]) =>
            h("span", { style: { "--at": place(toStep(seconds * second)) } }, texts.marks[unit])))),
        filter("namespace", t().why.namespace, texts.all), filter("object", texts.object, "deployment/web")),
      trouble !== null ? h("p", { id: "refusal", role: "alert", class: "trouble" }, trouble.refusal, ". ", t().next(""), h("code", {}, trouble.nextStep))
        : answer !== null && list(answer, now - toAgo(this.from)),
    ];
  }

  protected override input(name: string, value: string): void {
    if (name === "namespace" || name === "object") this[name] = value.trim();
    else if (name === "from") this.from = Math.max(steps - Number(value), this.to + 5);
    else this.to = Math.min(steps - Number(value), this.from - 5);
    this.askedAt = Date.now();
    this.draw();
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.ask(), rest);
  }

  protected override drawn(): void {
    // Write the clamped values back, so that the two slider thumbs cannot cross.
    for (const name of ["from", "to"] as const) this.querySelector<HTMLInputElement>(`[name=${name}]`)!.valueAsNumber = steps - this[name];
  }

  private ask(): void {
    const now = this.askedAt = Date.now();
    const span = this.to === 0 ? { last: String(Math.round(toAgo(this.from))) }
      : { since: String(Math.round(now - toAgo(this.from))), until: String(Math.round(now - toAgo(this.to))) };
    follow({ changes: { ...span, namespace: this.namespace, object: this.object } }, true);
  }
}

function list({ begin, isCut, writes, quiet, gaps }: Changes, since: number): Child {
  const texts = t().changes;
  const notes = [isCut && texts.cut, begin === null ? t().why.noHistory : Date.parse(begin) > since && texts.begins(ago(begin)), quiet > 0 && texts.quiet(quiet)];
  return [
    h("p", { id: "notes", class: "soft" }, notes.filter(Boolean).join(" ")),
    gapNotes(gaps),
    h("ol", { class: "writes", id: "changes" }, writes.map(w => h("li", { id: `c${w.revision}${w.kind}` },
      h("time", { datetime: w.at }, clock(w.at)), h("span", { class: "author" }, w.author), h("span", { class: "deed" }, deed(w, true, true)), revision(w)))),
  ];
}
