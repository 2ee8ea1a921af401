import { View, h, type Child } from "./dom.js";
import { t } from "./language.js";
import { listen, stateOf, troubleOf } from "./live.js";
import type { Placed } from "./model.js";
import { ago, asking, refused, whyLink } from "./parts.js";

/** All nodes on one screen: by name and with their pods in a small cluster, else a cell for each. */
export class ClusterView extends View {
  /** Index of the node under the pointer or selected with the arrow keys; -1 if no node is selected. */
  private pointed = -1;

  private get names(): readonly string[] {
    return stateOf("names") ?? [];
  }

  private get nodes(): string | null {
    return stateOf("nodes");
  }

  protected override start(): void {
    this.until(listen(["names", "nodes", "placed", "overview", "hosted"], () => this.draw()));
    const resized = new ResizeObserver(() => this.paint());
    resized.observe(this);
    this.until(() => resized.disconnect());
    const dark = matchMedia("(prefers-color-scheme: dark)");
    const paint = () => this.paint();
    dark.addEventListener("change", paint);
    this.until(() => dark.removeEventListener("change", paint));
    this.addEventListener("pointermove", event => this.point(this.indexAt(event)));
    this.addEventListener("click", event => this.open(this.indexAt(event)));
    this.addEventListener("keydown", event => this.press(event));
  }

  protected override content(): Child {
    const texts = t().cluster;
    const [overview, trouble] = [stateOf("overview"), troubleOf("nodes")];
    if (trouble !== null) return refused(trouble);
    if (this.nodes === null || overview === null) return asking();
    const { nodes, nodesReady, pods } = overview;
    const [name, cell] = [this.names[this.pointed], this.nodes[this.pointed]];
    const state = (c: string) => c === "x" || c === "p" || c === "c" ? texts.states[c] : texts.full(Math.ceil(100 * Number(c) / 9));
    const placed = stateOf("placed") ?? [];
    return [
      h("h1", {}, nodes === nodesReady ? texts.allReady(nodes) : texts.ready(nodesReady, nodes)),
      h("p", { class: "lead" }, Object.entries(pods).sort((a, b) => b[1] - a[1]).map(([phase, n]) => texts.pods(n, phase)).join(" · ") || texts.noPods),
      placed.length > 0 ? h("div", { id: "placed" }, placed.map(card)) : [
        h("canvas", { id: "cells", role: "application", tabindex: 0, "aria-label": texts.picture(nodesReady, nodes), "aria-describedby": "pointed" }),
        h("div", { id: "caption", class: "caption" },
          h("p", { id: "pointed", "aria-live": "polite" },
            name === undefined || cell === undefined ? texts.hint : [h("b", {}, name), ` ${state(cell)}`]),
          h("ul", { class: "legend", "aria-hidden": "true" }, h("li", { class: "fill" }, texts.legend),
            (["c", "p", "x"] as const).map(c => h("li", { class: c }, texts.states[c]))))],
      hosted(),
    ];
  }

  protected override drawn(): void {
    this.paint();
  }

  /** Computes the largest cell size that fits, from 5 to about 56 pixels, and the number of columns. */
  private grid(): { readonly size: number; readonly columns: number } {
    const width = this.clientWidth, count = Math.max(1, this.nodes?.length ?? 0);
    const size = Math.max(5, Math.min(56, Math.floor(Math.sqrt(width * 460 / count))));
    const columns = Math.max(1, Math.floor(width / size));
    return { size: width / columns, columns };
  }

  private paint(): void {
    const canvas = this.querySelector("canvas"), pen = canvas?.getContext("2d");
    if (!canvas || !pen || this.nodes === null) return;
    const { size, columns } = this.grid(), scale = devicePixelRatio;
    const [width, height] = [this.clientWidth, Math.ceil(Math.ceil(this.nodes.length / columns) * size)];
    canvas.width = width * scale;
    canvas.height = height * scale;
    canvas.style.width = `${width}px`;
    canvas.style.height = `${height}px`;
    pen.scale(scale, scale);
    const colors = getComputedStyle(this);
    const color = (name: string) => colors.getPropertyValue(`--${name}-ink`);
    const inks: Record<string, string> = { x: color("bad"), p: color("warn"), c: color("quiet") }, ready = color("lead");
    const gap = size > 24 ? 4 : size > 8 ? 2 : 1;
    const edge = (n: number) => Math.round(n * size), side = (n: number) => edge(n + 1) - edge(n) - gap;
    const square = (i: number, x = i % columns, y = Math.floor(i / columns)) => [edge(x), edge(y), side(x), side(y)] as const;
    [...this.nodes].forEach((cell, i) => {
      pen.globalAlpha = cell in inks ? 1 : 0.22 + 0.78 * Math.sqrt(Number(cell) / 9);
      pen.fillStyle = inks[cell] ?? ready;
      pen.fillRect(...square(i));
    });
    if (this.names[this.pointed] === undefined) return;
    const [x, y, across, down] = square(this.pointed);
    [pen.globalAlpha, pen.lineWidth, pen.strokeStyle] = [1, 2, colors.color];
    pen.strokeRect(x + 1, y + 1, across - 2, down - 2);
  }

  private indexAt(event: MouseEvent): number {
    const canvas = this.querySelector("canvas");
    if (canvas === null || event.target !== canvas) return -1;
    const { size, columns } = this.grid();
    return Math.floor(event.offsetY / size) * columns + Math.floor(event.offsetX / size);
  }

  private point(index: number): void {
    if (index === this.pointed) return;
    this.pointed = index;
    this.draw();
  }

  private open(index: number): void {
    const name = this.names[index];
    if (name !== undefined) location.hash = whyLink("node", "", name);
  }

  private press(event: KeyboardEvent): void {
    if (!(event.target instanceof HTMLCanvasElement)) return;
    const { columns } = this.grid(), last = this.names.length - 1;
    const step = ({ ArrowLeft: -1, ArrowRight: 1, ArrowUp: -columns, ArrowDown: columns, Home: -last, End: last } as Record<string, number>)[event.key];
    if (event.key === "Enter") this.open(this.pointed);
    if (step === undefined) return;
    event.preventDefault();
    this.point(Math.max(0, Math.min(last, this.pointed < 0 && event.key !== "End" ? 0 : Math.max(0, this.pointed) + step)));
  }
}

/** The clusters that this one hosts; nothing without any. */
function hosted(): Child {
  const [texts, clusters, trouble] = [t().hosted, stateOf("hosted") ?? [], troubleOf("hosted")];
  if (trouble !== null) return refused(trouble);
  return clusters.length > 0 && h("table", { id: "hosted", class: "members" },
    h("thead", {}, h("tr", {}, [texts.name, texts.phase, texts.version, texts.backup].map(title => h("th", { scope: "col" }, title)))),
    h("tbody", {}, clusters.map(c => h("tr", {}, h("th", { scope: "row" }, c.name),
      h("td", {}, c.phase, " ", h("small", { class: "bad" }, c.fault)), h("td", {}, c.version), h("td", {}, ago(c.lastBackup))))));
}

function card({ node, state, pods }: Placed): Child {
  return h("section", { id: `node-${node}`, class: state },
    h("h2", {}, node === "" ? t().cluster.unplaced : h("a", { href: whyLink("node", "", node), class: "object" }, node),
      state !== "" && [" ", h("small", {}, t().cluster.states[state])]),
    pods.length === 0 ? h("p", { class: "soft" }, t().cluster.noPods) : h("ul", {}, pods.map(pod =>
      h("li", {}, h("a", { href: whyLink("pod", pod.namespace, pod.name), class: "object" }, pod.name), " ",
        h("small", {}, pod.namespace), " ",
        !pod.isReady && h("small", { class: pod.phase === "Succeeded" ? "" : "bad" }, pod.phase === "Running" ? t().cluster.states.x : pod.phase)))));
}
