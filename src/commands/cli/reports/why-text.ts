/** The text and the exit status of `weft why`. Pure. */
import { plainText } from "../../../base/text/plain-text.ts";
import { shortList } from "../../../base/text/short-list.ts";
import type {
  WhyAnswer,
  WhyCause,
  WhyNode,
  WhyService,
} from "../../../daemon/api/weft/reports/why-answer.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";

export const EXIT = { well: 0, wrong: 1, unknown: 3, underWay: 4 } as const;

export function exitStatusOf({ Services, Nodes, Outdated }: WhyAnswer): number {
  if (Outdated) return EXIT.unknown;
  if ([...Nodes, ...Services].some(({ Causes }) => Causes.length > 0)) return EXIT.wrong;
  return Services.some(isUnderWay) ? EXIT.underWay : EXIT.well;
}

/** The answer for the name of a service, stack or node. */
export function describeNamed({ Services, Nodes, Remarks = [] }: WhyAnswer): readonly string[] {
  return paragraphs([
    ...Nodes.map(describeNode),
    ...Services.map(describeService),
    ...Remarks.map((remark) => [remarkLine(remark)]),
  ]);
}

function paragraphs(blocks: readonly (readonly string[])[]): readonly string[] {
  return blocks.flatMap((block) => ["", ...block]).slice(1);
}

function remarkLine(remark: string): string {
  return plainText(`Remark: ${remark}`);
}

function describeNode({ Hostname, Causes }: WhyNode): readonly string[] {
  if (Causes.length === 0) return [`node ${Hostname} is ready, and reports no problem`];
  return [`node ${Hostname}`, ...Causes.flatMap(describeCause)];
}

function describeRemark(remark: string, advice: string | undefined): readonly string[] {
  return ["", `  Remark:  ${remark}`, ...(advice ? [`  Advice:  ${advice}`] : [])].map(plainText);
}

function describeService(service: WhyService): readonly string[] {
  const { Name, Condition, Summary, Restarts, Causes, Remarks = [], Scaling = [] } = service;
  const state = Condition === "warning" ? "has a warning" : `is ${Condition}`;
  const restarts = Restarts === 0 ? "" : `, ${Restarts} restart${Restarts === 1 ? "" : "s"}`;
  return [
    `${Name} ${state}: ${Summary}${restarts}`,
    ...Scaling.map((line, index) => `  ${index === 0 ? "Scaling:" : "        "} ${line}`),
    ...Causes.flatMap(describeCause),
    ...Remarks.flatMap((remark) => describeRemark(remark, service.Advice?.[remark])),
  ];
}

/** The answer for the whole cluster. Nodes come first, because their problems are often the cause of the services' ones. */
export function describeCluster({ Services, Nodes, Remarks = [] }: WhyAnswer): readonly string[] {
  const shown = Services.filter((service) => service.Causes.length > 0 || isUnderWay(service));
  const well = Services.length - shown.length;
  const blocks = [...Nodes.map(describeNode), ...shown.map(describeService)];
  const services = `${well} ${shown.length === 0 ? "" : "other "}service${well === 1 ? "" : "s"}`;
  const notes = [
    ...describeHolds(Services),
    ...Remarks.map(remarkLine),
    ...describeAdvised(Services),
  ];
  if (blocks.length === 0) return [`No problem in the nodes and ${services}.`, ...notes];
  const rest = well === 0 ? Remarks.map(remarkLine) : [`No problem in ${services}.`, ...notes];
  return paragraphs(rest.length === 0 ? blocks : [...blocks, rest]);
}

/** The line about held services. A hold is no problem, but it is easily forgotten. */
function describeHolds(services: readonly WhyService[]): readonly string[] {
  const names = services.filter(({ Condition }) => Condition === "held").map(({ Name }) => Name);
  return names.length === 0 ? [] : [`Held by the label ${LABELS.hold.name}: ${shortList(names)}`];
}

/** The line that names the services whose remarks have advice, because those may be mistakes. */
function describeAdvised(services: readonly WhyService[]): readonly string[] {
  const names = services.filter(({ Advice }) => Advice).map(({ Name }) => Name);
  return names.length === 0 ? [] : [`'weft why NAME' has remarks on: ${shortList(names)}`];
}

/** The lines of one cause. They begin with an empty one. */
export function describeCause({
  Severity,
  Problem,
  Where,
  Output,
  Fix,
  Checked,
}: Pick<
  WhyCause,
  "Severity" | "Problem" | "Where" | "Output" | "Fix" | "Checked"
>): readonly string[] {
  const lines = [
    `  ${Severity === "failing" ? "Problem:" : "Warning:"} ${Problem}`,
    ...(Where === undefined ? [] : [`  Tasks:   ${Where}`]),
    ...(Output === undefined
      ? []
      : [`  Output:  ${Output.Of}`, ...Output.Lines.map((line) => `           | ${line}`)]),
    ...(Fix === "" ? [] : [`  Fix:     ${Fix}`]),
    ...(Checked === undefined ? [] : [`  Checked: ${Checked}`]),
  ];
  // Errors and logs are texts of other hosts and of images.
  return ["", ...lines.map(plainText)];
}

function isUnderWay({ Condition }: WhyService): boolean {
  return Condition === "starting" || Condition === "updating";
}
