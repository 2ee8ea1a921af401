import { h, type Child } from "../dom.js";
import { LiveView, link, table, tags } from "./agent.js";

interface Check { Node: string; Name: string; Status: string; Notes: string; Output: string; ServiceID: string; ServiceName: string }
interface CatalogNode { Node: string; Address: string }
interface Service { ID: string; Service: string; Address: string; Port: number; Tags: string[] }
interface Instance { Node: CatalogNode; Service: Service; Checks: Check[] }
type Counts = Record<string, number | undefined>;
interface Summary { Name: string; Tags: string[]; Instances: Counts }

const statuses = ["critical", "warning", "passing"];

const tally = (counts: Counts = {}): Child => statuses.map(status => counts[status] && h("span", { class: status }, counts[status], ` ${status} `));

const results = (checks: readonly Check[]): Child => checks.map(check => [
  h("p", {}, h("span", { class: statuses.find(status => status === check.Status) }, check.Status), " ", check.Name),
  h("pre", {}, check.Output || check.Notes),
]);

export class ServicesView extends LiveView {
  private services: Summary[] = [];

  protected override start(): void {
    this.follow<Summary[]>("internal/ui/service-health", services => this.services = services);
  }

  protected override body(): Child {
    const rows = this.services.map(service => [link("services", service.Name), tags(service.Tags), tally(service.Instances)]);
    return [
      h("h1", {}, "Services"),
      h("p", { class: "lead" }, "An instance is as healthy as the worst of its own checks and its node's. DNS leaves out critical ones."),
      this.searchable(["Service", "Tags", "Instances"], rows),
    ];
  }
}

export class ServiceView extends LiveView {
  private instances: Instance[] = [];

  protected override start(): void {
    this.follow<Instance[]>(`health/service/${encodeURIComponent(this.subject)}`, instances => this.instances = instances);
  }

  protected override body(): Child {
    const rows = this.instances.map(({ Node: node, Service: service, Checks: checks }) =>
      [service.ID, link("nodes", node.Node), `${service.Address || node.Address}:${service.Port}`, tags(service.Tags), results(checks)]);
    return [h("h1", {}, this.subject), this.searchable(["Instance", "Node", "Address", "Tags", "Checks"], rows)];
  }
}

export class NodesView extends LiveView {
  private nodes: CatalogNode[] = [];
  private checks: Check[] = [];

  protected override start(): void {
    this.follow<CatalogNode[]>("catalog/nodes", nodes => this.nodes = nodes);
    this.follow<Check[]>("health/state/any", checks => this.checks = checks);
  }

  protected override body(): Child {
    const byNode = new Map<string, Counts>();
    for (const { Node: node, Status: status } of this.checks) {
      const counts = byNode.get(node);
      byNode.set(node, { ...counts, [status]: (counts?.[status] ?? 0) + 1 });
    }
    const rows = this.nodes.map(node => [link("nodes", node.Node), node.Address, tally(byNode.get(node.Node))]);
    return [h("h1", {}, "Nodes"), this.searchable(["Node", "Address", "Checks"], rows)];
  }
}

export class NodeView extends LiveView {
  private services: Service[] = [];
  private checks: Check[] = [];

  protected override start(): void {
    const name = encodeURIComponent(this.subject);
    this.follow<{ Services: Service[] | null } | null>(`catalog/node-services/${name}`, node => this.services = node?.Services ?? []);
    this.follow<Check[]>(`health/node/${name}`, checks => this.checks = checks);
  }

  protected override body(): Child {
    const checksOf = (id: string) => results(this.checks.filter(check => check.ServiceID === id));
    const rows = this.services.map(service => [link("services", service.Service), service.ID, service.Port, checksOf(service.ID)]);
    return [
      h("h1", {}, this.subject),
      h("h2", {}, "Node checks"), checksOf(""),
      h("h2", {}, "Services"), table(["Service", "Instance", "Port", "Checks"], rows),
    ];
  }
}
