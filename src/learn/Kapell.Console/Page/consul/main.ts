import { View, h, type Child } from "../dom.js";
import { PoliciesView, PolicyView, TokenView, TokensView } from "./access.js";
import { call, datacenter, token } from "./agent.js";
import { NodeView, NodesView, ServiceView, ServicesView } from "./catalog.js";
import { IntentionsView } from "./intentions.js";
import { FolderView, KeyView, LocksView } from "./keys.js";

class LoginView extends View {
  protected override content(): Child {
    return [
      h("h1", {}, "Login"),
      h("p", { class: "lead" }, "This tab keeps the ACL token until you close it. Without one, the agent's default token applies."),
      h("form", {},
        h("label", {}, "Secret ID", h("input", { name: "secret", type: "password", autocomplete: "off" })),
        h("button", { class: "main" }, "Use")),
    ];
  }

  protected override submit(form: FormData): void {
    token.set(String(form.get("secret")).trim());
    location.hash = "services";
  }
}

const sections = ["Services", "Nodes", "Keys", "Locks", "Intentions", "Tokens", "Policies", "Login"];
const views = {
  services: ServicesView, service: ServiceView, nodes: NodesView, node: NodeView, folder: FolderView, key: KeyView,
  locks: LocksView, intentions: IntentionsView, tokens: TokensView, token: TokenView, policies: PoliciesView, policy: PolicyView,
  login: LoginView,
};

/** Returns the view for a section, and for the escaped name that follows it in the URL fragment. */
function viewOf(section: string, subject: string): string {
  switch (section) {
    case "Services": return subject === "" ? "services" : "service";
    case "Nodes": return subject === "" ? "nodes" : "node";
    case "Tokens": return subject === "" ? "tokens" : "token";
    case "Policies": return subject === "" ? "policies" : "policy";
    case "Keys": return subject === "" || subject.endsWith("%2F") ? "folder" : "key";
    default: return section.toLowerCase();
  }
}

/** The shell of the Consul agent's page: the navigation and the open view. */
class Shell extends View {
  private datacenters = [datacenter];

  protected override start(): void {
    // The agent's own data centre comes first. If the list fails, the open view shows the same error.
    call("GET", "catalog/datacenters?dc=").then(answer => {
      this.datacenters = answer.value as string[];
      this.draw();
    }, console.error);
    addEventListener("hashchange", () => {
      this.draw();
      this.querySelector("main")?.focus({ preventScroll: true });
    });
  }

  protected override content(): Child {
    const [named, ...path] = location.hash.slice(1).split("/");
    const subject = path.join("%2F");
    const open = sections.find(section => section.toLowerCase() === named) ?? sections[0];
    const tabs = sections.map(section => h("a", { href: `#${section.toLowerCase()}`, "aria-current": section === open && "page" }, section));
    const places = this.datacenters.filter(name => name !== "").map(name => h("a",
      { href: `?dc=${encodeURIComponent(name)}#${open.toLowerCase()}`, "aria-current": name === (datacenter || this.datacenters[0]) && "true" }, name));
    return [
      h("header", {}, h("a", { href: "#", class: "mark" }, "Kapell"), h("nav", { "aria-label": "Sections" }, tabs),
        h("nav", { class: "datacenters", "aria-label": "Data centres" }, places)),
      h("main", { class: "consul", tabindex: -1, "aria-label": open },
        h(`${viewOf(open, subject)}-view`, { id: `view${location.hash}`, "data-place": subject })),
    ];
  }
}

for (const [name, view] of Object.entries(views)) customElements.define(`${name}-view`, view);
customElements.define("kapell-console", Shell);
