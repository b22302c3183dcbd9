/** Keeps a moved tag from upgrading a service with stored files. The new image could convert them, with no way back. Pure. */
import { type Json, recordOf, stringOf } from "../../base/data/decode.ts";
import { defined } from "../../base/data/defined.ts";
import { plainText } from "../../base/text/plain-text.ts";
import type { KeptImageAnswer } from "../../daemon/api/weft/stacks/stack-answers.ts";
import { isSameImage } from "../../shared/cluster/image-names.ts";
import { containerIn, imageIn } from "./written-services.ts";

/** The label into which Docker's CLI copies the file's image, before it looks up the digest. */
const IMAGE_LABEL = "com.docker.stack.image";

export interface KeptDigests {
  readonly services: readonly Json[];
  /** One line for each service that has a newer image, for the plan. */
  readonly lines: readonly string[];
}

/** The services with the digests that they keep. `pulled`: the services whose file asks for the tag's present image. */
export function withKeptDigests(
  written: readonly Json[],
  images: readonly KeptImageAnswer[],
  pulled: readonly string[],
): KeptDigests {
  const planned = written.map((spec) => {
    const kept = images.find(
      ({ Service }) => Service === spec["Name"] && !pulled.includes(Service),
    );
    return { spec, kept: kept && hasMoved(spec, kept.Image) ? kept : undefined };
  });
  return {
    services: planned.map(({ spec, kept }) => (kept ? withImage(spec, kept) : spec)),
    lines: planned.flatMap(({ kept }) => (kept ? plainText(keptLine(kept)) : [])),
  };
}

function keptLine({ Service, Image }: KeptImageAnswer): string {
  const [name, digest] = Image.split("@");
  return `${Service} keeps its image, because it has stored files. ${name} ${digest ? "has" : "may have"} a newer one, which --pull takes.`;
}

/** Whether the spec's tag leads to another image than the stored one. A digest in the file is the user's choice. */
function hasMoved(spec: Json, stored: string): boolean {
  const [name = "", digest] = imageIn(spec).split("@");
  const [storedName = "", storedDigest] = stored.split("@");
  if (stringOf(recordOf(spec["Labels"])[IMAGE_LABEL])?.includes("@")) return false;
  return digest !== undefined && digest !== storedDigest && isSameImage(name, storedName);
}

function withImage(spec: Json, { Image, Platforms }: KeptImageAnswer): Json {
  const template = recordOf(spec["TaskTemplate"]);
  const Placement = { ...recordOf(template["Placement"]), ...defined({ Platforms }) };
  return {
    ...spec,
    TaskTemplate: { ...template, ContainerSpec: { ...containerIn(spec), Image }, Placement },
  };
}
