/** Damages rulesets for property tests. */
import type { Chain, ElementSet, Ruleset } from "../../../kernel/nft/ruleset.ts";

export type Damage = "lost" | "changed" | "kept";

const STRANGE_RULE = { id: "nobody:knows", text: "drop" };

/**
 * Removes tables, chains, rules and elements, adds foreign rules, and swaps elements' values. References to a removed
 * chain are removed too, as the kernel demands.
 */
export function damagedRuleset(ruleset: Ruleset, chance: () => Damage): Ruleset {
  const remaining = <T>(items: Iterable<T>) => [...items].filter(() => chance() !== "lost");
  const damagedChain = ({ rules, ...rest }: Chain): Chain => {
    const left = remaining(rules);
    return { ...rest, rules: chance() === "changed" ? [STRANGE_RULE, ...left] : left };
  };
  const damagedSet = (set: ElementSet): ElementSet => {
    const left = new Map(remaining(set.elements));
    if (chance() !== "changed") return { ...set, elements: left };
    const values = [...left.values()];
    const turned = [...left.keys()].map((key, at) => [key, values.at(at - 1) ?? ""] as const);
    return { ...set, elements: new Map(turned) };
  };
  return new Map(
    remaining(ruleset).map(([name, { sets, chains }]) => {
      const left = new Map(remaining(chains));
      const leadsOn = (text: string) => left.has(/\b(?:jump|goto) (\S+)/.exec(text)?.[1] ?? "");
      const isSound = (text: string) => !/\b(jump|goto) /.test(text) || leadsOn(text);
      return [
        name,
        {
          sets: new Map(
            [...sets].map(([set, { elements, ...rest }]) => {
              const sound = [...elements].filter(([, value]) => isSound(value));
              return [set, damagedSet({ ...rest, elements: new Map(sound) })];
            }),
          ),
          chains: new Map(
            [...left].map(([chain, { rules, ...rest }]) => {
              const sound = rules.filter(({ text }) => isSound(text));
              return [chain, damagedChain({ ...rest, rules: sound })];
            }),
          ),
        },
      ];
    }),
  );
}

/** Rules that match a map like a set, which needs Linux 6.5. */
export function mapsTakenForSets(ruleset: Ruleset): readonly string[] {
  return [...ruleset.values()].flatMap(({ chains, sets }) =>
    [...chains.values()]
      .flatMap(({ rules }) => rules.map(({ text }) => text))
      .filter((text) =>
        [...text.matchAll(/(?<!map )@([a-z]\w*)/g)].some(
          ([, name = ""]) => sets.get(name)?.kind === "map",
        ),
      ),
  );
}
