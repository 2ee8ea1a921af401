import { h, type Child } from "../dom.js";
import { LiveView } from "./agent.js";

interface Intention { ID: string; SourceName: string; DestinationName: string; Action: string; Description: string }

export class IntentionsView extends LiveView {
  private intentions: Intention[] = [];

  protected override start(): void {
    this.follow<Intention[]>("connect/intentions", intentions => this.intentions = intentions);
  }

  protected override body(): Child {
    const rows = this.intentions.map(one => [
      one.SourceName, one.DestinationName, h("span", { class: one.Action }, one.Action), one.Description,
      h("button", { "data-do": "delete", "data-on": one.ID }, "Delete"),
    ]);
    const service = (role: string) => h("label", {}, role, h("input", { name: `${role}Name`, required: true, placeholder: "a service, or *" }));
    return [
      h("h1", {}, "Intentions"),
      h("p", { class: "lead" }, "The first intention that matches a new connection decides. Without one, the default ACL policy does."),
      h("form", { id: "new" }, service("Source"), service("Destination"),
        h("label", {}, "Action", h("select", { name: "Action" }, h("option", {}, "allow"), h("option", {}, "deny"))),
        h("button", { class: "main" }, "Create")),
      this.searchable(["Source", "Destination", "Action", "Description", ""], rows),
    ];
  }

  protected override submit(form: FormData): void {
    this.write("POST", "connect/intentions", JSON.stringify(Object.fromEntries(form)));
  }

  protected override act(_verb: string, id: string): void {
    const chosen = this.intentions.find(one => one.ID === id);
    if (chosen && confirm(`Delete the intention from ${chosen.SourceName} to ${chosen.DestinationName}?`)) {
      this.write("DELETE", `connect/intentions/${id}`);
    }
  }
}
