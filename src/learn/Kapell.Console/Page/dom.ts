// DOM helpers without a framework. Strings always become text nodes, so markup in names and messages cannot inject HTML.

export type Child = Node | string | number | null | undefined | false | readonly Child[];
export type Attributes = { readonly [name: string]: string | number | boolean | null | undefined | { readonly [property: string]: string } };

const svgSpace = "http://www.w3.org/2000/svg";
const svgTags = new Set(["svg", "g", "circle", "line", "path", "text", "rect", "title"]);

/** Makes an element. `style` is an object of CSS properties, because the content security policy forbids the attribute. */
export function h(tag: string, attributes: Attributes = {}, ...children: readonly Child[]): HTMLElement {
  const element = (svgTags.has(tag) ? document.createElementNS(svgSpace, tag) : document.createElement(tag)) as HTMLElement;
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== null && typeof value === "object") {
      for (const [property, text] of Object.entries(value)) element.style.setProperty(property, text);
    } else if (value !== null && value !== undefined && value !== false) {
      element.setAttribute(name, value === true ? "" : String(value));
    }
  }
  add(element, children);
  return element;
}

function add(parent: Element, children: readonly Child[]): void {
  for (const child of children) {
    if (child instanceof Node) parent.append(child);
    else if (typeof child === "object" && child !== null) add(parent, child);
    else if (child !== null && child !== undefined && child !== false) parent.append(String(child));
  }
}

/** Patches `now` in place to match `next`, which preserves focus, selection and animations. Children match by id, then by position. */
export function patch(now: Element, next: Element): void {
  for (const { name } of [...now.attributes]) {
    if (name !== "style" && !next.hasAttribute(name)) now.removeAttribute(name);
  }
  for (const { name, value } of [...next.attributes]) {
    if (name !== "style" && now.getAttribute(name) !== value) now.setAttribute(name, value);
  }
  const [style, wanted] = [(now as HTMLElement).style, (next as HTMLElement).style];
  if (style.cssText !== wanted.cssText) style.cssText = wanted.cssText;
  if (!(now instanceof View)) patchChildren(now, next); // a view draws its own content
}

export function patchChildren(now: Element, next: Element): void {
  let place: ChildNode | null = now.firstChild;
  for (const wanted of [...next.childNodes]) {
    let found = place;
    if (wanted instanceof Element && wanted.id !== "") {
      found = [...now.children].find(c => c.id === wanted.id) ?? null;
      if (found !== null && found !== place) now.insertBefore(found, place);
    } else if (found instanceof Element && found.id !== "") {
      found = null;
    }
    if (found === null || found.nodeName !== wanted.nodeName) {
      now.insertBefore(wanted, place);
      if (found !== null && found === place) {
        place = found.nextSibling;
        found.remove();
      }
      continue;
    }
    if (found instanceof Element) patch(found, wanted as Element);
    else if (found.nodeValue !== wanted.nodeValue) found.nodeValue = wanted.nodeValue;
    place = found.nextSibling;
  }
  while (place !== null) {
    const rest: ChildNode = place;
    place = rest.nextSibling;
    rest.remove();
  }
}

/** The base class of the page's custom elements, which re-render when their state changes. */
export abstract class View extends HTMLElement {
  static readonly observedAttributes = ["lang"];

  connectedCallback(): void {
    this.addEventListener("click", event => {
      const pressed = event.target instanceof Element ? event.target.closest<HTMLElement>("[data-do]") : null;
      if (pressed !== null && !pressed.hasAttribute("aria-disabled")) this.act(pressed.dataset["do"] ?? "", pressed.dataset["on"] ?? "");
    });
    this.addEventListener("keydown", event => {
      // SVG elements with role=button get no native keyboard activation, so handle Enter and Space here.
      if ((event.key === "Enter" || event.key === " ") && event.target instanceof SVGElement && event.target.dataset["do"] !== undefined) {
        event.preventDefault();
        this.act(event.target.dataset["do"], event.target.dataset["on"] ?? "");
      }
    });
    this.addEventListener("submit", event => {
      event.preventDefault();
      this.submit(new FormData(event.target as HTMLFormElement));
    });
    this.addEventListener("input", event => {
      if (event.target instanceof HTMLInputElement) this.input(event.target.name, event.target.value);
    });
    this.start();
    this.draw();
  }

  disconnectedCallback(): void {
    for (const end of this.ends.splice(0)) end();
  }

  attributeChangedCallback(_name: string, before: string | null): void {
    if (before !== null && this.isConnected) this.translated();
  }

  /** Schedules a render in a microtask; several calls are coalesced into one. */
  draw(): void {
    if (this.isWaiting) return;
    this.isWaiting = true;
    queueMicrotask(() => {
      this.isWaiting = false;
      if (!this.isConnected) return;
      patchChildren(this, h("div", {}, this.content()));
      this.drawn();
    });
  }

  /** The segments of the URL fragment after the view's name, such as kind, namespace and name. */
  protected get place(): readonly string[] {
    return (this.dataset["place"] ?? "").split("/").filter(p => p !== "").map(decodeURIComponent);
  }

  protected abstract content(): Child;

  /** Called when the view is attached to the page. */
  protected start(): void { }

  /** Registers a clean-up function to run when the view is removed from the page. */
  protected until(end: () => void): void {
    this.ends.push(end);
  }

  /** Called when the page's language has changed. */
  protected translated(): void {
    this.draw();
  }

  protected drawn(): void { }

  /** Called when the user activates an element with `data-do`. */
  protected act(_verb: string, _on: string): void { }

  protected submit(_form: FormData): void { }

  protected input(_name: string, _value: string): void { }

  private isWaiting = false;
  private readonly ends: (() => void)[] = [];
}
