/**
 * Knows which nodes have the pinned images, and has two nodes write an archive of each. The providers are not stored:
 * each node gets the list of images with its session, and answers with those that it has.
 */

import type { Clock, Timer } from "../../../base/clock.ts";
import type { Logger } from "../../../base/logger.ts";
import { isDownOrSuspected } from "../../../shared/cluster/nodes/node-state.ts";
import type { ImageProblem, PinnedImage } from "../../../shared/cluster/objects.ts";
import type { HeldImages } from "../../../shared/protocol/gen/weft_pb.ts";
import { keyOf } from "../../../shared/protocol/image-keys.ts";
import type { ImageSource } from "../../../shared/protocol/image-transfer.ts";
import { privateNamesOf } from "../../store/records/private-images.ts";
import type { Store } from "../../store/store.ts";
import type { NodeSession } from "../node-session.ts";
import { type ArchivePlan, pinnedImages, planArchives, type ReportedImages } from "./copy-plan.ts";
import { storeImageProblems } from "./image-problems.ts";
import { imageUses } from "./image-uses.ts";
import { PrivatePins } from "./private-pins.ts";

/** The time within which changes share one list. */
const LIST_MS = 50;
/** The time from a change to the plan of the archives. By then the tasks have nodes, and the nodes have answered. */
const PLAN_MS = 2_000;
/** The interval at which the nodes check their images, in case they have missed a change. */
const CHECK_MS = 60_000;

export type ImageSession = Pick<NodeSession, "nodeID" | "keepImages" | "askImage">;

export interface ImageProvidersComponents {
  readonly store: Pick<Store, "view" | "update">;
  readonly clock: Clock;
  readonly log: Logger;
  readonly sessions: ReadonlyMap<string, ImageSession>;
  readonly source: ImageSource;
  readonly isBeingCopied: (imageID: string) => boolean;
}

interface Inventory extends ReportedImages {
  /** The last list that the node got, and its number. */
  readonly list: string;
  readonly question: number;
  readonly answered: number;
}

export class ImageProviders {
  readonly #components: ImageProvidersComponents;
  readonly #privatePins: PrivatePins;
  readonly #inventories = new WeakMap<ImageSession, Inventory>();
  readonly #timers = new Map<string, Timer>();
  #images: ReadonlyMap<string, PinnedImage> = new Map();
  /** The plans of the archives, by the image's ID. */
  #plans: ReadonlyMap<string, ArchivePlan> = new Map();
  /** The `ImageUses` of the last lists, as JSON. */
  #uses = "";
  #isStopped = false;

  constructor(components: ImageProvidersComponents) {
    this.#components = components;
    this.#privatePins = new PrivatePins({ ...components, onChange: () => this.markDirty() });
  }

  /** The uses of images or the set of sessions has changed. */
  markDirty(): void {
    this.#soon("list", LIST_MS, () => this.#sendLists());
    this.#planSoon();
  }

  onAnswer(session: ImageSession, answer: HeldImages): void {
    const known = this.#inventories.get(session);
    if (known === undefined) return;
    const listed = (ids: readonly string[]) => new Set(ids.filter((id) => this.#images.has(id)));
    this.#inventories.set(session, {
      ...known,
      answered: answer.question,
      held: listed(answer.imageIds),
      archived: listed(answer.archivedIds),
      pending: listed(answer.pendingIds),
    });
    // A new image has one copy, and a prune may follow its deploy.
    const isNew = (id: string) => !this.#plans.has(id);
    if ([...this.#images.keys()].some(isNew)) this.#soon("first-plan", 0, () => this.#plan());
    this.#planSoon();
  }

  /** The sessions of the nodes that have the image. */
  of(imageID: string): readonly ImageSession[] {
    const sessions = [...this.#components.sessions.values()];
    return sessions.filter((session) => this.#inventories.get(session)?.held.has(imageID) === true);
  }

  /** The providers that have an archive, or else those that are writing one. */
  archivers(imageID: string): readonly ImageSession[] {
    const providers = this.of(imageID);
    const done = providers.filter((session) =>
      this.#inventories.get(session)?.archived.has(imageID),
    );
    return done.length > 0
      ? done
      : providers.filter(({ nodeID }) => this.isAskedToArchive(nodeID, imageID));
  }

  /** Whether the node was asked for an archive. */
  isAskedToArchive(nodeID: string, imageID: string): boolean {
    return this.#plans.get(imageID)?.asked.has(nodeID) === true;
  }

  /** Whether a node that is not down has yet to report its images, as after a change of the leader. */
  get isIncomplete(): boolean {
    const { store, sessions } = this.#components;
    if (this.#timers.has("list")) return true;
    const nodes = store.view().list("node");
    return nodes.some((node) => {
      if (isDownOrSuspected(node)) return false;
      const session = sessions.get(node.id);
      const inventory = session && this.#inventories.get(session);
      return inventory === undefined || inventory.answered < inventory.question;
    });
  }

  stop(): void {
    this.#isStopped = true;
    this.#privatePins.stop();
    for (const timer of this.#timers.values()) timer.cancel();
  }

  /** Sends each node its list of images. With `isCheck`, nodes also get a list that they have already. */
  #sendLists(isCheck = false): void {
    const { store, sessions } = this.#components;
    this.#images = pinnedImages(store.view());
    const uses = imageUses(store.view());
    const usesText = JSON.stringify(uses);
    const isChanged = usesText !== this.#uses;
    this.#uses = usesText;
    this.#privatePins.follow(uses.needed);
    const named = [...this.#images.values()].map((image) => ({
      ...image,
      nameKeys: privateNamesOf(store.view(), image.id).map(keyOf),
    }));
    for (const session of sessions.values()) {
      const images = named.map((image) => ({
        ...image,
        isRequired: this.isAskedToArchive(session.nodeID, image.id),
      }));
      const list = images.map(({ id, isRequired, nameKeys }) => [id, isRequired, nameKeys]).join();
      const known = this.#inventories.get(session);
      if (known?.list === list && !isChanged && !isCheck) continue;
      const question = (known?.question ?? 0) + 1;
      this.#inventories.set(session, { ...(known ?? unanswered(session)), list, question });
      session.keepImages(question, images, uses);
    }
    if (this.#images.size > 0) this.#soon("check", CHECK_MS, () => this.#plan(true));
  }

  #planSoon(): void {
    if (this.#images.size + this.#plans.size > 0) this.#soon("plan", PLAN_MS, () => this.#plan());
  }

  /**
   * Plans the archives. A node that has not answered may have an archive, or the last copy. Only a check asks for archives
   * without it.
   */
  #plan(isCheck = false): void {
    const { store, sessions, clock, isBeingCopied } = this.#components;
    const { isIncomplete } = this;
    if (isIncomplete) this.#planSoon();
    if (isIncomplete && !isCheck) return;
    const nodes = [...sessions.values()]
      .flatMap((session) => this.#inventories.get(session) ?? [])
      .filter(({ answered }) => answered > 0);
    const plans = [...this.#images].map(([id, image]) => {
      const state = { last: this.#plans.get(id), isBeingCopied: isBeingCopied(id) };
      const init = { ...state, nodes, nowMs: clock.monotonic() };
      return [id, planArchives(store.view(), image, init)] as const;
    });
    this.#plans = new Map(plans);
    // A task's start brings no plan.
    if (plans.some(([, { isPostponed }]) => isPostponed)) this.#planSoon();
    if (!isIncomplete) this.#storeProblems(nodes);
    this.#sendLists(isCheck);
  }

  #storeProblems(nodes: readonly ReportedImages[]): void {
    const { store, log } = this.#components;
    const problems = new Map<string, ImageProblem>();
    for (const [id, { passed }] of this.#plans) {
      const isArchived = nodes.some(({ archived }) => archived.has(id));
      if (!nodes.some(({ held }) => held.has(id))) problems.set(id, "lost");
      else if (!isArchived && passed.length > 0) problems.set(id, "unarchived");
    }
    storeImageProblems(store, problems).catch((error: unknown) => {
      log.debug("the problems of images are stored later", { error });
      this.#planSoon();
    });
  }

  #soon(name: string, delayMs: number, work: () => void): void {
    if (this.#isStopped || this.#timers.has(name)) return;
    const timer = this.#components.clock.timer(`images-${name}`, delayMs, () => {
      this.#timers.delete(name);
      work();
    });
    this.#timers.set(name, timer);
  }
}

function unanswered({ nodeID }: ImageSession): Omit<Inventory, "list" | "question"> {
  return { nodeID, answered: 0, held: new Set(), archived: new Set(), pending: new Set() };
}
