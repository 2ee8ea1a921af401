import { View, h, type Child } from "./dom.js";
import { t } from "./language.js";
import { listen, stateOf, troubleOf } from "./live.js";
import { ago, asking, refused } from "./parts.js";

/** The Leaders view: each leader election Lease, its holder and its remaining time. */
export class LeadersView extends View {
  protected override start(): void {
    this.until(listen(["leaders"], () => this.draw()));
    const timer = setInterval(() => this.draw(), 500);
    this.until(() => clearInterval(timer));
  }

  protected override content(): Child {
    const texts = t().leaders;
    const [leaders, trouble] = [stateOf("leaders"), troubleOf("leaders")];
    if (trouble !== null) return refused(trouble);
    if (leaders === null) return asking();
    return [
      h("h1", {}, texts.title(leaders.length)),
      h("p", { class: "lead" }, texts.rule),
      h("table", { class: "members leases" },
        h("thead", {}, h("tr", {}, [texts.part, texts.holder, texts.lease, texts.since].map(title => h("th", { scope: "col" }, title)))),
        h("tbody", {}, leaders.map(l => {
          const left = l.renewed === null ? 0 : l.seconds - (Date.now() - Date.parse(l.renewed)) / 1000;
          return h("tr", { id: `lease-${l.name}` }, h("th", { scope: "row" }, l.name), h("td", {}, l.holder || texts.nobody),
            h("td", { class: "log" }, h("span", { class: "track", "aria-hidden": "true" }, h("span", { style: { width: `${Math.max(0, Math.min(100, 100 * left / Math.max(1, l.seconds)))}%` } })),
              h("small", {}, left > 0 ? texts.left(Math.ceil(left)) : texts.over)),
            h("td", {}, ago(l.since), h("small", {}, texts.changes(l.changes))));
        }))),
    ];
  }
}
