/** `/weft/stacks/NAME/images`: the images that a deploy keeps while their tags are unchanged. */
import { defined } from "../../../../base/data/defined.ts";
import { keptImagesOf } from "../../../../manager/releases/kept-images.ts";
import { type Answer, type ApiCall, param } from "../../request/call.ts";
import { requireManager } from "../../request/manager.ts";
import type { KeptImageAnswer } from "./stack-answers.ts";

export function listKeptImages(call: ApiCall): Answer {
  const kept = keptImagesOf(requireManager(call.context).store.view(), param(call, "name"));
  const body = kept.map(
    ({ service, image, platforms }): KeptImageAnswer => ({
      Service: service,
      Image: image,
      ...defined({
        Platforms: platforms?.map(({ architecture, os }) =>
          defined({ Architecture: architecture, OS: os }),
        ),
      }),
    }),
  );
  return { status: 200, body };
}
