/** The guide to a key for CI. */
import { readFileSync } from "node:fs";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import type { Lab } from "../../../src/lab/lab.ts";
import type { Guide } from "./guide.ts";

/** Copies the compiled command for the user ci, who may be unable to read the repository. */
const INSTALL = `cd "$1"; mkdir /opt/weft
cp -r --parents bin dist/cli package.json node_modules/koffi node_modules/@koromix node_modules/node-linux-*/bin/node /opt/weft
chmod -R a+rX /opt/weft`;

/** Takes the steps that the page has in its sentences: the images, and the copy of the key. */
export async function prepareCIKey(guide: Guide, lab: Lab): Promise<void> {
  await lab.host(1).execOk(["sh", "-ec", INSTALL, "sh", REPOSITORY]);
  for (const tag of ["1.3", "1.4"])
    await lab.host(1).engineOk(["tag", "nginx", `example/web:${tag}`]);
  await guide.run("Deploy from CI", "Make a key");
  guide.write("ci.pub", readFileSync(lab.client().path(`${guide.directory}/ci.pub`), "utf8"));
}
