/** A program appends to a journal on the mount that all hosts share. Two of them must not write at once. */
import { NewLines } from "../../../src/lab/new-lines.ts";
import { until } from "../../../src/lab/until.ts";
import { REQUEST_MS } from "../clients/dialogue.ts";
import { imageOf, type Program, SHARED_MOUNT } from "../program.ts";

const JOURNAL = `${SHARED_MOUNT}/app/journal`;

export const writer: Program = {
  name: "writer",
  image: imageOf("trap exit TERM\nwhile sleep 0.4; do hostname >>/data/journal; done"),
  stack: `
services:
  writer:
    image: writer
    environment: [VERSION=$VERSION]
    volumes: ["${SHARED_MOUNT}/app:/data"]
    deploy:
      endpoint_mode: dnsrr
      placement: { constraints: [node.role==worker, node.hostname!=n2] }
`,
  client() {
    const [application, operator] = [new NewLines(JOURNAL), new NewLines(JOURNAL)];
    const writers: string[] = [];
    return {
      use: () => nextLines(application),
      async check() {
        let overlaps = 0;
        for (const name of await nextLines(operator)) {
          if (!writers.includes(name)) writers.push(name);
          if (name !== writers.at(-1)) overlaps += 1;
        }
        return { harm: { "lines of a second writer": overlaps } };
      },
    };
  },
};

function nextLines(journal: NewLines): Promise<readonly string[]> {
  const added = () => {
    const lines = journal.take();
    return lines.length > 0 && lines;
  };
  return until(added, { what: "a line in the journal", timeoutMs: REQUEST_MS, intervalMs: 200 });
}
