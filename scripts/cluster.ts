/** `make cluster`: runs `weft setup`, and builds a package when the accepted plan needs it. `cluster.sh` starts this in the checkout, and first names the directory with `weft`. */
import { messageOf } from "../src/base/errors.ts";
import { commandHelp } from "../src/commands/cli/help/help.ts";
import { runSetup, setupCommand } from "../src/commands/cli/setup.ts";
import { UsageError } from "../src/commands/cli/usage-error.ts";
import { checkoutPackages } from "./cluster-packages.ts";

const [binDirectory = "", ...words] = process.argv.slice(2);
const end = words.lastIndexOf("--");
const [options, hosts] = [words.slice(0, end), words.slice(end + 1)];
try {
  if (options.includes("--help")) process.stdout.write(commandHelp("setup", setupCommand));
  else
    await runSetup(words, {
      packages: checkoutPackages(process.cwd()),
      binDirectory,
      commandWith: (more) =>
        `make cluster HOSTS='${hosts.join(" ")}' SETUP='${[...options, ...more].join(" ")}'`,
    });
} catch (error) {
  process.stderr.write(`make cluster: ${messageOf(error)}\n`);
  process.exit(error instanceof UsageError ? 2 : 1);
}
