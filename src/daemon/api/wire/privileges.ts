/** Security options of a service's containers as Docker's JSON has them (api/types/swarm/container.go, Privileges). */
import type { Privileges } from "../../../shared/cluster/objects.ts";
import { base64 } from "./base64.ts";
import { type Codec, flag, oneOf, optional, struct, text, unlessEmpty } from "./schema.ts";

type CredentialSpec = NonNullable<Privileges["credentialSpec"]>;
type SELinuxContext = NonNullable<Privileges["seLinuxContext"]>;
type Seccomp = NonNullable<Privileges["seccomp"]>;
type AppArmor = NonNullable<Privileges["appArmor"]>;

const seLinuxContext = struct<SELinuxContext>("swarm.SELinuxContext", {
  disable: unlessEmpty("Disable", flag),
  user: unlessEmpty("User", text),
  role: unlessEmpty("Role", text),
  type: unlessEmpty("Type", text),
  level: unlessEmpty("Level", text),
});

const seccomp = struct<Seccomp>("swarm.SeccompOpts", {
  mode: unlessEmpty("Mode", oneOf("swarm.SeccompMode", ["default", "unconfined", "custom"])),
  profile: unlessEmpty("Profile", base64),
});

const appArmor = struct<AppArmor>("swarm.AppArmorOpts", {
  mode: unlessEmpty("Mode", oneOf("swarm.AppArmorMode", ["default", "disabled"])),
});

const credentialSpec = struct<CredentialSpec>("swarm.CredentialSpec", {
  config: unlessEmpty("Config", text),
  file: unlessEmpty("File", text),
  registry: unlessEmpty("Registry", text),
});

export const privileges: Codec<Privileges> = struct<Privileges>("swarm.Privileges", {
  credentialSpec: unlessEmpty("CredentialSpec", credentialSpec),
  seLinuxContext: optional("SELinuxContext", seLinuxContext),
  seccomp: optional("Seccomp", seccomp),
  appArmor: optional("AppArmor", appArmor),
  noNewPrivileges: unlessEmpty("NoNewPrivileges", flag),
});
