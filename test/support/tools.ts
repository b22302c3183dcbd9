/** Ansible and OpenTofu, as `scripts/setup.sh slow` installs them. */
import { globSync } from "node:fs";
import { dirname, join } from "node:path";
import { REPOSITORY } from "../../src/lab/directories.ts";

const OPENTOFU = join(REPOSITORY, ".weft-lab/opentofu");
export const TOFU = `${OPENTOFU}/bin/tofu`;
export const ANSIBLE = "/usr/bin/ansible-playbook";

/** The text of a `.tofurc` with which OpenTofu takes the installed provider, and asks no registry. */
export function tofuSettings(): string {
  const [provider = ""] = globSync(`${OPENTOFU}/plugins/**/terraform-provider-docker*`);
  return `provider_installation {\n dev_overrides { "kreuzwerker/docker" = "${dirname(provider)}" }\n}`;
}
