/**
 * Knows which nodes have the pinned images, and has a second node fetch an image that only one has. Nothing is stored:
 * each node gets the list of images with its session, and answers with those that it has.
 */
import type { Clock, Timer } from "../../../base/clock.ts";
import { hasFeature } from "../../../shared/cluster/node-features.ts";
import type { PinnedImage } from "../../../shared/cluster/objects.ts";
import type { HeldImages } from "../../../shared/protocol/gen/weft_pb.ts";
import type { Store } from "../../store/store.ts";
import type { NodeSession } from "../node-session.ts";
import { candidatesFor, pinnedImages } from "./copy-plan.ts";

/** Changes within this time share one list. */
const LIST_MS = 50;
/** Second copies are planned this long after a change. By then the tasks have nodes, and the nodes have answered. */
const PLAN_MS = 2_000;
/** The nodes check their images at this interval, because users remove images. */
const CHECK_MS = 60_000;

export type ImageSession = Pick<NodeSession, "nodeID" | "keepImages" | "askImage">;

export interface ImageHoldersComponents {
  readonly store: Pick<Store, "view">;
  readonly clock: Clock;
  readonly sessions: ReadonlyMap<string, ImageSession>;
  readonly isBeingCopied: (imageID: string) => boolean;
}

interface Holdings {
  /** The last list that the node got, and its number. */
  list: string;
  question: number;
  answered: number;
  held: ReadonlySet<string>;
}

export class ImageHolders {
  readonly #components: ImageHoldersComponents;
  readonly #holdings = new WeakMap<ImageSession, Holdings>();
  readonly #timers = new Map<string, Timer>();
  #images: ReadonlyMap<string, PinnedImage> = new Map();
  /** The node that must fetch each image with one copy. Its turn passes to the next node if it has not succeeded. */
  #copies = new Map<string, { readonly nodeID: string; readonly turn: number }>();
  #isStopped = false;

  constructor(components: ImageHoldersComponents) {
    this.#components = components;
  }

  /** A service or the set of sessions has changed. */
  markDirty(): void {
    this.#soon("list", LIST_MS, () => this.#sendLists());
    if (this.#images.size > 0) this.#soon("plan", PLAN_MS, () => this.#plan());
  }

  onAnswer(session: ImageSession, { question, imageIds }: HeldImages): void {
    const holdings = this.#holdings.get(session);
    if (holdings === undefined) return;
    holdings.answered = question;
    holdings.held = new Set(imageIds.filter((id) => this.#images.has(id)));
    if (this.#images.size > 0) this.#soon("plan", PLAN_MS, () => this.#plan());
  }

  /** The sessions of the nodes that have the image. */
  of(imageID: string): readonly ImageSession[] {
    const sessions = [...this.#components.sessions.values()];
    return sessions.filter((session) => this.#holdings.get(session)?.held.has(imageID) === true);
  }

  /** Whether the node was told to fetch a second copy. */
  isKeeper(nodeID: string, imageID: string): boolean {
    return this.#copies.get(imageID)?.nodeID === nodeID;
  }

  /** Whether a node that is not down has yet to report its images, as after a change of the leader. */
  get isIncomplete(): boolean {
    const { store, sessions } = this.#components;
    if (this.#timers.has("list")) return true;
    const nodes = store.view().list("node");
    return nodes.some((node) => {
      if (node.status.state === "down" || !hasFeature(node, "image-copies")) return false;
      const session = sessions.get(node.id);
      const holdings = session && this.#holdings.get(session);
      return holdings === undefined || holdings.answered < holdings.question;
    });
  }

  stop(): void {
    this.#isStopped = true;
    for (const timer of this.#timers.values()) timer.cancel();
  }

  /** With `isCheck`, nodes also get a list that they have already. */
  #sendLists(isCheck = false): void {
    const { store, sessions } = this.#components;
    this.#images = pinnedImages(store.view());
    for (const session of sessions.values()) {
      const images = [...this.#images.values()].map((image) => ({
        ...image,
        isRequired: this.isKeeper(session.nodeID, image.id),
      }));
      const list = images.map(({ id, isRequired }) => `${id}=${isRequired}`).join();
      const known = this.#holdings.get(session);
      if (known?.list === list && !isCheck) continue;
      const question = (known?.question ?? 0) + 1;
      this.#holdings.set(session, { answered: 0, held: new Set(), ...known, list, question });
      session.keepImages(question, images);
    }
    if (this.#images.size > 0) this.#soon("check", CHECK_MS, () => this.#plan(true));
  }

  #plan(isCheck = false): void {
    const { store, sessions, isBeingCopied } = this.#components;
    // Nodes of earlier versions never answer.
    const able = [...sessions.values()].filter((each) => this.#holdings.get(each)?.answered);
    const before = this.#copies;
    this.#copies = new Map();
    for (const image of this.#images.values()) {
      const holders = this.of(image.id);
      if (holders.length !== 1) continue;
      const others = able.filter((each) => each !== holders[0]).map(({ nodeID }) => nodeID);
      const candidates = candidatesFor(store.view(), image, others);
      const last = before.get(image.id);
      const isOver = isCheck && !isBeingCopied(image.id);
      const isKept = last !== undefined && !isOver && candidates.includes(last.nodeID);
      const turn = last === undefined ? 0 : last.turn + (isKept ? 0 : 1);
      const nodeID = isKept ? last.nodeID : candidates[turn % candidates.length];
      if (nodeID !== undefined) this.#copies.set(image.id, { nodeID, turn });
    }
    this.#sendLists(isCheck);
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
