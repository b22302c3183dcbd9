/**
 * One node's copy of all announcements, its own included. Each answer to a ping carries a digest: the version of
 * the sender's own announcement and a hash of its whole table. A node that lacks something notices that with the
 * next ping and asks for an exchange.
 */
import { isDeepStrictEqual } from "node:util";
import { defined } from "../../base/data/defined.ts";
import {
  ANNOUNCEMENT_BYTES_MAX,
  type AnnouncedEndpoint,
  type AnnouncementTable,
  boundedEndpoints,
  decodeAnnouncements,
  type EndpointAnnouncement,
  encodeAnnouncement,
  hashOfAnnouncements,
  mergeAnnouncement,
  TABLE_HASH_BYTES,
} from "./endpoint-announcements.ts";
import { DecodeError } from "./msgpack.ts";

/** An announcement to forward to others. */
export interface FreshAnnouncements {
  readonly key: string;
  readonly payload: Buffer;
}

/** The result of comparing another member's digest with this book. */
export interface DigestComparison {
  /** Announcements by that member that have not arrived here. */
  readonly lag: number;
  /** Whether both tables are equal. */
  readonly agrees: boolean;
}

/** Mark, epoch (48 bits), version (32 bits), hash. Payloads of other programs begin with another byte. */
const DIGEST_MARK = 0x77;
const DIGEST_BYTES = 1 + 6 + 4 + TABLE_HASH_BYTES;
/**
 * Announcements with an epoch further in the future are ignored. An epoch is a time in milliseconds, and the node
 * itself could hardly exceed such an epoch to replace the announcement.
 */
const AHEAD_MS_MAX = 3_600_000;
const VERSION_MAX = 2 ** 32 - 1;
const EPOCH_MAX = 2 ** 48 - 1;
const NOTHING: readonly AnnouncedEndpoint[] = [];

export class EndpointBook {
  /** The key under which a node's own announcement is broadcast. */
  static readonly key = "endpoints";
  readonly #node: string;
  #own: EndpointAnnouncement;
  #table: AnnouncementTable = new Map();
  /** The managers' list of nodes. Announcements by other nodes are ignored. */
  #nodes: ReadonlySet<string> = new Set();
  #hash: Buffer | undefined;
  #revision = 0;

  /** `epoch` is higher than at any earlier start, as far as a clock allows. */
  constructor(node: string, epoch: number) {
    this.#node = node;
    const ownEpoch = Math.min(epoch, EPOCH_MAX);
    this.#own = { node, epoch: ownEpoch, version: 0, endpoints: NOTHING };
  }

  /** Changes whenever any announcement changes. */
  get revision(): number {
    return this.#revision;
  }

  /** Drops the announcements of all other nodes, and ignores new ones from them. */
  setNodes(nodeIDs: Iterable<string>): void {
    this.#nodes = new Set(nodeIDs);
    const kept = [...this.#table].filter(([node]) => this.#nodes.has(node));
    if (kept.length < this.#table.size) this.#setTable(new Map(kept));
  }

  /** Sets what this node announces. Returns the bytes to broadcast if that changed and fits into a packet. */
  setOwn(own: readonly AnnouncedEndpoint[]): Buffer | undefined {
    const endpoints = boundedEndpoints(own);
    if (isDeepStrictEqual(endpoints, this.#own.endpoints)) return undefined;
    this.#setOwn({ ...this.#own, version: this.#own.version + 1, endpoints });
    return forPacket(this.#own);
  }

  /** The same for this node's claims on floating addresses. */
  setClaims(claims: Buffer | undefined): Buffer | undefined {
    const { claims: _before, version, ...own } = this.#own;
    this.#setOwn({ ...own, version: version + 1, ...defined({ claims }) });
    return forPacket(this.#own);
  }

  claimsOf(node: string): Buffer | undefined {
    return this.#table.get(node)?.claims;
  }

  /**
   * Adds received announcements. Returns the newer ones, to be forwarded. Bytes that cannot be decoded are
   * ignored.
   *
   * Every node has the key and could announce something in another node's name. That node receives it too, and
   * replaces it with a later epoch. `now` is the clock's time.
   */
  learn(bytes: Buffer, now: number): readonly FreshAnnouncements[] {
    return read(bytes).flatMap((announcement) => {
      if (announcement.epoch > now + AHEAD_MS_MAX || announcement.version > VERSION_MAX) return [];
      if (announcement.node === this.#node) return this.#outbid(announcement);
      if (!this.#nodes.has(announcement.node)) return [];
      const before = this.#table;
      this.#setTable(mergeAnnouncement(before, announcement));
      const payload = this.#table === before ? undefined : forPacket(announcement);
      return payload === undefined
        ? []
        : [{ key: `${EndpointBook.key} ${announcement.node}`, payload }];
    });
  }

  /** The endpoints that this node announced. */
  announcedBy(node: string): readonly AnnouncedEndpoint[] {
    const announcement = node === this.#node ? this.#own : this.#table.get(node);
    return announcement?.endpoints ?? NOTHING;
  }

  /** All announcements, for an exchange. */
  state(): Buffer {
    return Buffer.concat(this.#all().map(encodeAnnouncement));
  }

  digest(): Buffer {
    const digest = Buffer.alloc(DIGEST_BYTES);
    digest.writeUInt8(DIGEST_MARK, 0);
    digest.writeUIntBE(this.#own.epoch, 1, 6);
    digest.writeUInt32BE(this.#own.version, 7);
    this.#hashed().copy(digest, 11);
    return digest;
  }

  /** Compares a member's digest with this book. Undefined if it is not one of ours. */
  compare(node: string, digest: Buffer): DigestComparison | undefined {
    if (digest.length !== DIGEST_BYTES || digest[0] !== DIGEST_MARK) return undefined;
    const [epoch, version] = [digest.readUIntBE(1, 6), digest.readUInt32BE(7)];
    const known = this.#table.get(node);
    const isSameEpoch = known?.epoch === epoch;
    const isAhead = known !== undefined && known.epoch > epoch;
    // Nothing of a new epoch has arrived, so all its versions are missing. That is none if the node has
    // announced nothing since its start.
    const behind = isSameEpoch ? version - known.version : version;
    return {
      lag: isAhead ? 0 : Math.max(0, behind),
      agrees: this.#hashed().equals(digest.subarray(11)),
    };
  }

  /**
   * An announcement of this node came back with a later epoch, because its clock went back. The node continues
   * above that epoch.
   */
  #outbid(announcement: EndpointAnnouncement): readonly FreshAnnouncements[] {
    const { epoch, version } = this.#own;
    if (
      announcement.epoch < epoch ||
      (announcement.epoch === epoch && announcement.version <= version)
    )
      return [];
    this.#setOwn({ ...this.#own, epoch: announcement.epoch + 1 });
    const payload = forPacket(this.#own);
    return payload === undefined ? [] : [{ key: EndpointBook.key, payload }];
  }

  #setOwn(own: EndpointAnnouncement): void {
    this.#own = own;
    this.#noteChange();
  }

  #setTable(table: AnnouncementTable): void {
    if (table === this.#table) return;
    this.#table = table;
    this.#noteChange();
  }

  #noteChange(): void {
    this.#hash = undefined;
    this.#revision += 1;
  }

  #all(): readonly EndpointAnnouncement[] {
    return [this.#own, ...this.#table.values()];
  }

  /**
   * Ignores nodes without announced endpoints: their epoch changes with each start, and would make equal tables
   * differ.
   */
  #hashed(): Buffer {
    this.#hash ??= hashOfAnnouncements(this.#all().filter(({ endpoints }) => endpoints.length > 0));
    return this.#hash;
  }
}

function forPacket(announcement: EndpointAnnouncement): Buffer | undefined {
  const payload = encodeAnnouncement(announcement);
  return payload.length <= ANNOUNCEMENT_BYTES_MAX ? payload : undefined;
}

/** Other programs may broadcast too. Their payloads are ignored. */
function read(bytes: Buffer): readonly EndpointAnnouncement[] {
  try {
    return decodeAnnouncements(bytes);
  } catch (error) {
    if (error instanceof DecodeError) return [];
    throw error;
  }
}
