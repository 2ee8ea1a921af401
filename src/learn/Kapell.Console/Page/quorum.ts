import { View, h, type Child } from "./dom.js";
import { clock, t } from "./language.js";
import { listen, order, stateOf, troubleOf } from "./live.js";
import { asking, refused } from "./parts.js";
import type { Member, Moment, Quorum, Replay, Side } from "./model.js";
import { Player } from "./replay.js";
import { cuts, places } from "./ring.js";

const momentsShown = 8;
/** The minimum number of Raft log entries that a member's progress bar spans. It grows to fit the member that lags most. */
const windowMin = 20;

/** The Quorum view: the store's members, leader and failure tolerance. In a lab it has buttons to inject and heal faults. */
export class QuorumBoard extends View {
  private answer: { readonly text: string; readonly isRefusal: boolean } | null = null;
  private readonly chosen = new Set<string>();
  private readonly busy = new Set<string>();
  private player: Player | null = null;

  private get quorum(): Quorum | null {
    return stateOf("quorum");
  }

  protected override start(): void {
    this.until(listen(["quorum"], () => this.draw()));
    const press = (event: KeyboardEvent) => {
      if (event.key === "ArrowLeft" || event.key === "ArrowRight") this.player?.act(event.key, "");
    };
    addEventListener("keydown", press);
    this.until(() => removeEventListener("keydown", press));
    this.until(() => this.player?.pause());
  }

  protected override content(): Child {
    if (this.player !== null) return this.player.content();
    const trouble = troubleOf("quorum");
    if (trouble !== null) return refused(trouble);
    if (this.quorum === null) return asking();
    const { facts, sides, moments } = this.quorum;
    return [
      h("div", { id: "state", "aria-live": "polite" },
        h("h1", {}, ...headline(this.quorum)),
        h("p", { class: "lead" }, t().quorum.rule(facts.majority, facts.voters), facts.term > 0 && [" ", t().quorum.term(facts.term)])),
      h("div", { id: "board", class: "board" },
        picture(this.quorum, this.chosen),
        h("div", {},
          h("table", { class: "members" },
            h("thead", {}, h("tr", {},
              h("th", { scope: "col" }, t().quorum.member), h("th", { scope: "col" }, t().quorum.log),
              facts.canBreak && h("td", {}))),
            sides.map(side => this.side(side))),
          facts.canBreak && this.tools())),
      facts.otherFaults.map(fault => h("p", { class: "soft" }, fault)),
      h("section", { id: "diary", "aria-labelledby": "diary-title" },
        h("h2", { id: "diary-title" }, t().quorum.diary),
        moments.length === 0 ? h("p", { class: "soft" }, facts.canBreak ? t().quorum.tryIt : t().quorum.nothing)
          : h("ol", { class: "diary" }, moments.slice(-momentsShown).reverse().map(m =>
            h("li", {}, h("time", { datetime: m.at }, clock(m.at)), h("span", {}, sentence(m)))))),
    ];
  }

  protected override act(verb: string, on: string): void {
    if (this.player !== null) {
      this.player.act(verb, on);
      if (verb === "close") this.player = null;
      return;
    }
    if (verb === "choose") {
      if (!this.chosen.delete(on)) this.chosen.add(on);
      this.draw();
      return;
    }
    const members = verb === "cut" ? [...this.chosen] : verb === "heal" || verb === "election" ? [] : [on];
    if (verb === "cut") this.chosen.clear();
    void this.send(verb, members);
  }

  private async send(verb: string, members: readonly string[]): Promise<void> {
    const key = `${verb} ${members.join()}`;
    this.busy.add(key);
    this.answer = null;
    this.draw();
    try {
      const answer = await order<Replay>("/quorum", { verb, members });
      if ("steps" in answer && this.isConnected) {
        this.player?.pause();
        this.player = new Player(answer, () => this.draw());
      } else if ("refusal" in answer && answer.refusal !== "") {
        this.answer = { text: `${answer.refusal}. ${t().next(answer.nextStep)}`, isRefusal: true };
      }
    } catch {
      this.answer = { text: t().lost, isRefusal: true };
    }
    this.busy.delete(key);
    this.draw();
  }

  private side(side: Side): Child {
    const { facts, sides } = this.quorum!; // content() calls this only if quorum is set
    const members = facts.members.filter(m => side.members.includes(m.name));
    const alive = members.filter(m => m.answers).length;
    const verdict = side.writes ? t().quorum.writes : alive >= facts.majority ? t().quorum.waits : t().quorum.refuses(alive, facts.majority);
    return h("tbody", { id: `side-${side.members[0]}` },
      sides.length > 1 && h("tr", { class: "side" },
        h("th", { colspan: facts.canBreak ? 3 : 2, scope: "rowgroup", class: side.writes ? "good" : "bad" }, verdict)),
      members.map(m => this.row(m, facts.members)));
  }

  private row(member: Member, all: readonly Member[]): Child {
    const newest = Math.max(...all.map(m => m.log));
    const behind = newest - member.log;
    const width = Math.max(windowMin, ...all.filter(m => m.answers).map(m => newest - m.log)) * 1.25;
    const text = behind === 0 ? t().quorum.position(member.log) : t().quorum.behind(behind);
    return h("tr", { id: `member-${member.name}`, class: member.answers ? "" : "gone" },
      h("th", { scope: "row" }, member.name, h("small", {}, this.roleOf(member))),
      h("td", { class: "log" }, member.answers && [
        h("span", { class: "track", "aria-hidden": "true" }, h("span", { style: { width: `${100 * (1 - behind / width)}%` } })),
        h("small", {}, text)]),
      this.quorum!.facts.canBreak && h("td", { class: "deeds" }, this.deeds(member)));
  }

  private roleOf(member: Member): string {
    const role = t().quorum.role;
    if (!member.answers) return member.state === "running" ? role.silent : role[member.state];
    if (member.leader === member.name) return this.quorum!.facts.leader === member.name ? role.leads : role.cutOff;
    return member.leader === "" ? role.lost : role.follows(member.leader);
  }

  private deeds(member: Member): Child {
    const [verb, text, label] = member.state === "running" ? ["kill", t().quorum.kill, t().quorum.killOf(member.name)] as const
      : member.state === "frozen" ? ["wake", t().quorum.wake, t().quorum.wakeOf(member.name)] as const
        : ["start", t().quorum.start, t().quorum.startOf(member.name)] as const;
    const button = (deed: string, words: string, name: string) => h("button",
      { "data-do": deed, "data-on": member.name, "aria-label": name, "aria-disabled": this.busy.has(`${deed} ${member.name}`) && "true" }, words);
    return [button(verb, text, label),
      this.quorum!.facts.canReplay && member.answers && [" ", button("write", t().replay.write, t().replay.writeAt(member.name))]];
  }

  private tools(): Child {
    const chosen = this.quorum!.facts.members.map(m => m.name).filter(name => this.chosen.has(name));
    const isCut = this.quorum!.facts.cuts.length > 0;
    return h("div", { class: "tools" },
      chosen.length > 0 && chosen.length < this.quorum!.facts.members.length
        ? h("button", { id: "cut", "data-do": "cut" }, t().quorum.cut(chosen)) : h("span", { id: "hint", class: "soft" }, t().quorum.cutHint),
      this.quorum!.facts.canReplay && h("button", { id: "election", "data-do": "election" }, t().replay.election),
      isCut && h("button", { id: "heal", "data-do": "heal", class: "main" }, t().quorum.heal),
      this.answer !== null && h("p", { id: "answer", role: "status", class: this.answer.isRefusal ? "bad" : "" }, this.answer.text));
  }
}

function headline({ facts }: Quorum): Child[] {
  if (facts.members.every(m => !m.answers)) return [t().quorum.silent];
  if (facts.leader === "") return [t().quorum.leaderless];
  return [t().quorum.leads(facts.leader), " ", h("span", {}, facts.members.length === 1 ? t().quorum.alone : t().quorum.mayFail(facts.mayFail))];
}

function sentence({ kind, members, term, milliseconds }: Moment): string {
  const texts = t().quorum.moment;
  const name = members[0] ?? "";
  return kind === "leader" ? texts.leader(name, term, milliseconds) : kind === "cut" ? texts.cut(members)
    : kind === "healed" ? texts.healed : texts[kind](name);
}

/** Draws the members on a ring, with the sides of a network partition moved apart. */
function picture({ facts, sides }: Quorum, chosen: ReadonlySet<string>): Child {
  const size = 26, across = sides.length > 1 ? 165 : 132;
  const at = places(sides.map(s => s.members), across, sides.length > 1 ? 90 : 132);
  const sideOf = (name: string) => sides.findIndex(s => s.members.includes(name));
  const cables = facts.members.flatMap((a, i) => facts.members.slice(i + 1)
    .filter(b => a.answers && b.answers && sideOf(a.name) === sideOf(b.name)).map(b => {
      const [[x1, y1], [x2, y2]] = [at.get(a.name)!, at.get(b.name)!];
      const isUsed = facts.leader !== "" && (a.name === facts.leader || b.name === facts.leader);
      return h("line", { x1, y1, x2, y2, class: isUsed ? "used" : "" });
    })).concat(cuts(sides.length, across).map(x => h("line", { x1: x, x2: x, y1: -150, y2: 150, class: "cut" })));
  const nodes = facts.members.map(m => {
    const [x, y] = at.get(m.name)!;
    const state = !m.answers ? "gone" : m.name === facts.leader ? "leader" : sides[sideOf(m.name)]!.writes ? "follower" : "mute";
    return h("g", {
      id: `node-${m.name}`, class: `node ${state}${chosen.has(m.name) ? " chosen" : ""}`, style: { transform: `translate(${x}px, ${y}px)` },
      ...facts.canBreak ? {
        role: "button", tabindex: 0, "data-do": "choose", "data-on": m.name, "aria-pressed": String(chosen.has(m.name)),
        "aria-label": t().quorum.choose(m.name),
      } : {},
    }, h("circle", { r: size + 6, class: "halo" }), h("circle", { r: size }), h("text", { dy: "0.35em" }, m.name));
  });
  return h("svg", { class: "ring", viewBox: "-195 -180 390 350", role: "group", "aria-label": t().quorum.picture }, h("g", {}, cables), nodes);
}
