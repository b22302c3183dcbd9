/**
 * Asks the registries about each image once in a deploy. Docker's CLI asks for each service in turn. A public registry
 * takes about a second for that, and may count it as a pull.
 */
import { buffer } from "node:stream/consumers";
import { isBuildName } from "../../shared/cluster/build-names.ts";
import {
  formatImageReference,
  fullNameOf,
  isImageID,
  parseImageReference,
} from "../../shared/cluster/image-names.ts";
import { sendToDaemon } from "./daemon-socket.ts";

export const LOGIN_HEADER = "x-registry-auth";
/** Further images wait for their turn. Over SSH, each lookup may take one of sshd's ten sessions. */
const AT_ONCE_MAX = 4;

export interface LookupAnswer {
  readonly status: number;
  readonly body: Buffer;
}

export class RegistryLookups {
  readonly #socketPath: string;
  readonly #answers = new Map<string, Promise<LookupAnswer>>();

  constructor(socketPath: string) {
    this.#socketPath = socketPath;
  }

  /** `login` is a value of the header X-Registry-Auth. */
  ask(image: string, login = ""): Promise<LookupAnswer> {
    const key = `${fullNameOf(image)} ${login}`;
    const answer = this.#answers.get(key) ?? this.#send(image, login);
    this.#answers.set(key, answer);
    return answer;
  }

  /** Asks without a login, before the CLI does. The CLI's own question gets any error. */
  async askAhead(images: readonly string[]): Promise<void> {
    const waiting = new Set(images.filter((it) => !isBuildName(it) && !isImageID(it))).values();
    const work = async () => {
      for (const image of waiting)
        await this.ask(formatImageReference(parseImageReference(image))).catch(() => {});
    };
    await Promise.all(Array.from({ length: AT_ONCE_MAX }, work));
  }

  async #send(image: string, login: string): Promise<LookupAnswer> {
    const answer = await sendToDaemon({
      socketPath: this.#socketPath,
      path: `/distribution/${encodeURI(image)}/json`,
      headers: login === "" ? {} : { [LOGIN_HEADER]: login },
    });
    return { status: answer.statusCode ?? 500, body: await buffer(answer) };
  }
}
