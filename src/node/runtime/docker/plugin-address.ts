/**
 * Finds legacy plugins in Docker's plugin directories (moby: pkg/plugins/discovery.go). A plugin has a socket there, or
 * a file with its address.
 */
import { readFile, stat } from "node:fs/promises";
import { join } from "node:path";
import { recordOf, stringOf } from "../../../base/data/decode.ts";
import { textOfFile } from "../../../base/disk/user-files.ts";
import { SystemError } from "../../../base/errors.ts";

export interface PluginDirectories {
  readonly sockets: string;
  readonly specs: readonly string[];
}

export const PLUGIN_DIRECTORIES: PluginDirectories = {
  sockets: "/run/docker/plugins",
  specs: ["/etc/docker/plugins", "/usr/lib/docker/plugins"],
};

/** Files for HTTPS. Without `caFile`, the plugin's certificate is not checked, as in Docker. */
export interface PluginTls {
  readonly caFile?: string | undefined;
  readonly certFile?: string | undefined;
  readonly keyFile?: string | undefined;
}

export interface PluginAddress {
  /** As "unix:///run/docker/plugins/vault.sock" or "https://localhost:8080". */
  readonly url: string;
  readonly tls?: PluginTls;
}

/** The plugin's address. Undefined if no directory has the plugin. */
export async function legacyPlugin(
  name: string,
  { sockets, specs }: PluginDirectories,
): Promise<PluginAddress | undefined> {
  if (name.includes("/")) return undefined;
  for (const path of pathsOf(sockets, name, ".sock")) {
    if ((await stat(path).catch(() => undefined))?.isSocket() === true) {
      return { url: `unix://${path}` };
    }
  }
  for (const directory of specs) {
    for (const path of pathsOf(directory, name, ".spec")) {
      const text = await textOf(path);
      if (text !== undefined) return { url: checkedUrl(text.trim(), path) };
    }
    for (const path of pathsOf(directory, name, ".json")) {
      const text = await textOf(path);
      if (text !== undefined) return addressIn(text, path);
    }
  }
  return undefined;
}

function pathsOf(directory: string, name: string, extension: string): readonly string[] {
  return [join(directory, `${name}${extension}`), join(directory, name, `${name}${extension}`)];
}

async function textOf(path: string): Promise<string | undefined> {
  try {
    return textOfFile(await readFile(path));
  } catch (error) {
    if (["ENOENT", "ENOTDIR"].includes((error as NodeJS.ErrnoException).code ?? "")) {
      return undefined;
    }
    throw error;
  }
}

function addressIn(text: string, path: string): PluginAddress {
  const file = recordOf(parsed(text, path));
  const tls = recordOf(file["TLSConfig"]);
  return {
    url: checkedUrl(stringOf(file["Addr"]) ?? "", path),
    tls: {
      caFile: stringOf(tls["CAFile"]),
      certFile: stringOf(tls["CertFile"]),
      keyFile: stringOf(tls["KeyFile"]),
    },
  };
}

function parsed(text: string, path: string): unknown {
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw new SystemError(`${path} is not JSON`, { cause });
  }
}

function checkedUrl(url: string, path: string): string {
  if (/^(unix|tcp|https?):\/\/./.test(url)) return url;
  throw new SystemError(
    `${path} has no address of a plugin, such as unix:///run/vault.sock or http://localhost:8080`,
  );
}
