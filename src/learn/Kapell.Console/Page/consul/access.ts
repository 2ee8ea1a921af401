import { h, type Child } from "../dom.js";
import { LiveView, link, tags } from "./agent.js";

interface Named { ID: string; Name: string }
interface Policy extends Named { Description: string; Rules: string }
interface Token {
  AccessorID: string; SecretID: string; Description: string; ExpirationTime?: string; Policies?: Named[] | null; Roles?: Named[];
  ServiceIdentities?: { ServiceName: string }[]; NodeIdentities?: { NodeName: string }[];
}

const field = (label: string, name: string, value = ""): Child => h("label", {}, label, h("input", { name, value, autocomplete: "off" }));
const remover = (id: string): Child => h("button", { type: "button", "data-do": "delete", "data-on": id }, "Delete");

const grants = (token: Token): Child => [
  token.Policies?.map(policy => [link("policies", policy.ID, policy.Name), " "]),
  tags([
    ...token.Roles?.map(role => `role ${role.Name}`) ?? [],
    ...token.ServiceIdentities?.map(identity => `service ${identity.ServiceName}`) ?? [],
    ...token.NodeIdentities?.map(identity => `node ${identity.NodeName}`) ?? [],
  ]),
];

const policyForm = (verb: string, policy?: Policy): Child => h("form", { id: "policy" },
  field("Name", "Name", policy?.Name), field("Description", "Description", policy?.Description),
  h("label", {}, "Rules", h("textarea", { name: "Rules", rows: policy ? 16 : 3, spellcheck: "false" }, policy?.Rules)),
  h("button", { class: "main" }, verb), policy && remover(policy.ID));

export class TokensView extends LiveView {
  private tokens: Token[] = [];

  protected override start(): void {
    this.follow<Token[]>("acl/tokens", tokens => this.tokens = tokens);
  }

  protected override body(): Child {
    const rows = this.tokens.map(token => [link("tokens", token.AccessorID), token.Description, grants(token), token.ExpirationTime]);
    return [
      h("h1", {}, "Tokens"),
      h("form", { id: "new" },
        field("Description", "Description"), field("Names of policies", "Policies"), h("button", { class: "main" }, "Create")),
      this.searchable(["Accessor", "Description", "Grants", "Expires"], rows),
    ];
  }

  protected override submit(form: FormData): void {
    const policies = String(form.get("Policies")).split(/[\s,]+/).filter(name => name !== "").map(name => ({ Name: name }));
    this.write("PUT", "acl/token", JSON.stringify({ Description: form.get("Description"), Policies: policies }));
  }
}

export class TokenView extends LiveView {
  private token: Token | undefined;
  private showsSecret = false;

  protected override start(): void {
    this.follow<Token>(`acl/token/${encodeURIComponent(this.subject)}`, token => this.token = token);
  }

  protected override body(): Child {
    return this.token && [
      h("h1", {}, this.token.Description || this.token.AccessorID),
      h("p", { class: "lead" }, grants(this.token)),
      h("form", {}, h("button", { type: "button", "data-do": "reveal" }, "Show secret"), remover(this.token.AccessorID)),
      this.showsSecret && h("pre", {}, this.token.SecretID),
    ];
  }

  protected override async act(verb: string, id: string): Promise<void> {
    if (verb === "reveal") {
      this.showsSecret = true;
      this.draw();
    } else if (confirm(`Delete the token ${id}?`) && await this.write("DELETE", `acl/token/${id}`)) {
      location.hash = "tokens";
    }
  }
}

export class PoliciesView extends LiveView {
  private policies: Policy[] = [];

  protected override start(): void {
    this.follow<Policy[]>("acl/policies", policies => this.policies = policies);
  }

  protected override body(): Child {
    const rows = this.policies.map(policy => [link("policies", policy.ID, policy.Name), policy.Description]);
    return [h("h1", {}, "Policies"), this.searchable(["Policy", "Description"], rows), h("h2", {}, "New policy"), policyForm("Create")];
  }

  protected override submit(form: FormData): void {
    this.write("PUT", "acl/policy", JSON.stringify(Object.fromEntries(form)));
  }
}

export class PolicyView extends LiveView {
  private policy: Policy | undefined;

  private get route(): string {
    return `acl/policy/${encodeURIComponent(this.subject)}`;
  }

  protected override start(): void {
    this.follow<Policy>(this.route, policy => this.policy = policy);
  }

  protected override body(): Child {
    return [h("h1", {}, this.policy?.Name), policyForm("Save", this.policy)];
  }

  protected override async submit(form: FormData): Promise<void> {
    // The fields that the form lacks, such as Datacenters, must stay.
    if (await this.write("PUT", this.route, JSON.stringify({ ...this.policy, ...Object.fromEntries(form) }))) location.hash = "policies";
  }

  protected override async act(): Promise<void> {
    if (confirm(`Delete the policy ${this.policy?.Name}?`) && await this.write("DELETE", this.route)) location.hash = "policies";
  }
}
