export type Point = readonly [x: number, y: number];

/** Places members on an ellipse around the origin. The sides of a network partition get a part of the width each, with a gap between. */
export function places(sides: readonly (readonly string[])[], across: number, down: number): ReadonlyMap<string, Point> {
  const all = new Map<string, Point>(), share = 2 * across / (sides.length - 0.45);
  sides.forEach((side, s) => side.forEach((name, i) => {
    const angle = 2 * Math.PI * i / side.length - Math.PI / 2, spread = side.length === 1 ? 0 : 1;
    const [middle, radius] = sides.length === 1 ? [0, across] : [share * (s + 0.275) - across, share * 0.275];
    all.set(name, [middle + spread * radius * Math.cos(angle), spread * down * Math.sin(angle)]);
  }));
  return all;
}

/** The horizontal positions of the cuts between the sides of `places`. */
export const cuts = (sides: number, across: number): number[] =>
  Array.from({ length: sides - 1 }, (_, s) => 2 * across / (sides - 0.45) * (s + 0.775) - across);
