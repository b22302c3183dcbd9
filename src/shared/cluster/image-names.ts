/** Docker's image references: `nginx` is `nginx:latest`, and a digest takes precedence over a tag. */
export interface ImageReference {
  /** Includes the registry if there is one. */
  readonly name: string;
  readonly tag?: string;
  readonly digest?: string;
}

export const DEFAULT_TAG = "latest";
export const DOCKER_HUB = "docker.io";

export function parseImageReference(text: string): ImageReference {
  const at = text.indexOf("@");
  const digest = at === -1 ? undefined : text.slice(at + 1);
  const tagged = at === -1 ? text : text.slice(0, at);
  // A colon before the last slash belongs to the registry's port.
  const colon = tagged.indexOf(":", tagged.lastIndexOf("/") + 1);
  const name = colon === -1 ? tagged : tagged.slice(0, colon);
  const tag = colon === -1 ? undefined : tagged.slice(colon + 1);
  if (digest !== undefined) return tag === undefined ? { name, digest } : { name, tag, digest };
  return { name, tag: tag ?? DEFAULT_TAG };
}

/** Docker's form in messages, always with a tag or a digest. */
export function formatImageReference({ name, tag, digest }: ImageReference): string {
  return `${name}${tag === undefined ? "" : `:${tag}`}${digest === undefined ? "" : `@${digest}`}`;
}

/** Whether the text is a full image ID. Docker never pulls such an image. */
export function isImageID(text: string): boolean {
  return /^(?:sha256:)?[0-9a-f]{64}$/.test(text);
}

/** The registry's host as Docker finds it: the part before the first slash, if it looks like a host. */
export function registryOf({ name }: ImageReference): string {
  const host = hostOf(name) ?? DOCKER_HUB;
  return host === `index.${DOCKER_HUB}` ? DOCKER_HUB : host;
}

function hostOf(name: string): string | undefined {
  const [host = ""] = name.split("/", 1);
  return name.includes("/") && (/[.:]/.test(host) || host === "localhost") ? host : undefined;
}

/** Whether both texts name one image, as `nginx` and `docker.io/library/nginx:latest` do. */
export function isSameImage(one: string, other: string): boolean {
  return fullNameOf(one) === fullNameOf(other);
}

/** As `docker.io/library/nginx:latest`. */
export function fullNameOf(text: string): string {
  return formatImageReference({ ...parseImageReference(text), name: repositoryOf(text) });
}

/** The full name without a tag or a digest, as `docker.io/library/nginx`. An image's ID stands for itself. */
export function repositoryOf(text: string): string {
  if (isImageID(text)) return text;
  const reference = parseImageReference(text);
  const [host, registry] = [hostOf(reference.name), registryOf(reference)];
  const path = host === undefined ? reference.name : reference.name.slice(host.length + 1);
  const library = registry === DOCKER_HUB && !path.includes("/") ? "library/" : "";
  return `${registry}/${library}${path}`;
}

/** The `tag` parameter of `POST /images/create`: the digest if there is one. */
export function pullTagOf(reference: ImageReference): string {
  return reference.digest ?? reference.tag ?? DEFAULT_TAG;
}
