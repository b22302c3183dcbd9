/**
 * Finds legacy plugins in Docker's plugin directories (moby: pkg/plugins/discovery.go). A plugin has a socket there, or
 * a file with its address.
 */
import { readdir, readFile, stat } from "node:fs/promises";
import { join } from "node:path";
import { userText } from "../../../base/disk/user-files.ts";
import { SystemError } from "../../../base/errors.ts";
import { decoder, object, optionalText, text } from "../../../shared/docker/fields.ts";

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
      const content = await textOf(path);
      if (content !== undefined) return { url: checkedUrl(content.trim(), path) };
    }
    for (const path of pathsOf(directory, name, ".json")) {
      const content = await textOf(path);
      if (content !== undefined) return addressIn(content, path);
    }
  }
  return undefined;
}

/** The names of the legacy plugins that have a socket or a file. */
export async function legacyPluginNames(
  directories: PluginDirectories,
): Promise<readonly string[]> {
  const names: string[] = [];
  for (const directory of [directories.sockets, ...directories.specs]) {
    for (const entry of await readdir(directory).catch(() => [])) {
      const name = entry.replace(/\.(sock|spec|json)$/, "");
      // A managed plugin has a directory here too. The Engine cannot load a plugin whose file is invalid.
      const address = await legacyPlugin(name, directories).catch(() => undefined);
      if (address !== undefined) names.push(name);
    }
  }
  return names;
}

function pathsOf(directory: string, name: string, extension: string): readonly string[] {
  return [join(directory, `${name}${extension}`), join(directory, name, `${name}${extension}`)];
}

async function textOf(path: string): Promise<string | undefined> {
  try {
    return userText(await readFile(path), path);
  } catch (error) {
    if (["ENOENT", "ENOTDIR"].includes((error as NodeJS.ErrnoException).code ?? "")) {
      return undefined;
    }
    throw error;
  }
}

const decodeFile = decoder(
  object({
    Addr: text,
    TLSConfig: object({ CAFile: optionalText, CertFile: optionalText, KeyFile: optionalText }),
  }),
);

function addressIn(content: string, path: string): PluginAddress {
  const { Addr, TLSConfig } = decodeFile(parsed(content, path));
  const { CAFile: caFile, CertFile: certFile, KeyFile: keyFile } = TLSConfig;
  return { url: checkedUrl(Addr, path), tls: { caFile, certFile, keyFile } };
}

function parsed(content: string, path: string): unknown {
  try {
    return JSON.parse(content);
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
