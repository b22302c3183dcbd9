/** Security options of a service's containers (api/types/swarm/container.go). */
import { base64 } from "./base64.ts";
import { type Decoded, flag, oneOf, optional, struct, text, unlessEmpty } from "./schema.ts";

const seLinuxContext = struct("swarm.SELinuxContext", {
  disable: unlessEmpty("Disable", flag),
  user: unlessEmpty("User", text),
  role: unlessEmpty("Role", text),
  type: unlessEmpty("Type", text),
  level: unlessEmpty("Level", text),
});

const seccomp = struct("swarm.SeccompOpts", {
  mode: unlessEmpty("Mode", oneOf("swarm.SeccompMode", ["default", "unconfined", "custom"])),
  /** JSON in base64, for mode custom. */
  profile: unlessEmpty("Profile", base64),
});

const appArmor = struct("swarm.AppArmorOpts", {
  mode: unlessEmpty("Mode", oneOf("swarm.AppArmorMode", ["default", "disabled"])),
});

const credentialSpec = struct("swarm.CredentialSpec", {
  config: unlessEmpty("Config", text),
  file: unlessEmpty("File", text),
  registry: unlessEmpty("Registry", text),
});

/** A container's security options. The Engine's defaults apply to absent ones. */
export const privileges = struct("swarm.Privileges", {
  /** For Windows containers: where their credentials are. One field is set. The Engine rejects tasks with it on Linux. */
  credentialSpec: unlessEmpty("CredentialSpec", credentialSpec),
  seLinuxContext: optional("SELinuxContext", seLinuxContext),
  seccomp: optional("Seccomp", seccomp),
  appArmor: optional("AppArmor", appArmor),
  noNewPrivileges: unlessEmpty("NoNewPrivileges", flag),
});
export type Privileges = Decoded<typeof privileges>;
