/** The node's end of the leader's requests for the files of volumes. */

import type { Duplex } from "node:stream";
import { pipeline } from "node:stream/promises";
import { NotFoundError } from "../../base/errors.ts";
import { Serial } from "../../base/serial.ts";
import { DIRECTORY_LABEL } from "../../shared/cluster/volumes/project-mounts.ts";
import { PAYLOAD_BYTES_MAX } from "../../shared/protocol/relay-frames.ts";
import {
  type FilesRequest,
  filesRequest,
  lineOf,
  PartReader,
} from "../../shared/protocol/volume-files.ts";
import { type FilesComponents, pausedCopy, sizesOf } from "./paused-copy.ts";
import { endReplacement, replaceFiles } from "./replace-files.ts";
import { archiveToStream } from "./volume-archive.ts";
import { directoryOf, requireNoWriter } from "./volume-directories.ts";

export interface FilesServerComponents extends FilesComponents {
  /** Gets the path of a restored volume that replaces a directory of a project. */
  readonly onRestored: (path: string) => Promise<void>;
}

export class FilesServer {
  readonly #components: FilesServerComponents;
  /** Serves one request at a time. The clean-up of a cut request must not end the pause or the container of the next one. */
  readonly #turns = new Serial();

  constructor(components: FilesServerComponents) {
    this.#components = components;
  }

  /** Answers one request. Only a whole answer gets the relay's end. */
  serve(connection: Duplex): void {
    const cut = new AbortController();
    connection.once("close", () => cut.abort());
    const answer = async () => {
      const reader = new PartReader(connection.iterator({ destroyOnReturn: false }));
      const request = await reader.line(filesRequest);
      const work = () => this.#answer(request, { connection, reader, signal: cut.signal });
      await (request.kind === "measure" ? work() : this.#turns.run(work));
    };
    answer().then(
      () => connection.end(),
      (error: Error) => connection.destroy(error),
    );
  }

  async #answer(request: FilesRequest, { connection, reader, signal }: Exchange): Promise<void> {
    signal.throwIfAborted();
    const components = this.#components;
    const { engine, dataDir } = components;
    const find = (volume: string) => directoryOf(engine, volume, dataDir);
    switch (request.kind) {
      case "measure": {
        const directories = await Promise.all(request.volumes.map(find));
        connection.write(lineOf({ sizes: await sizesOf(directories, signal) }));
        return;
      }
      case "copy": {
        await using owner = new AsyncDisposableStack();
        const directories = await Promise.all(request.volumes.map(find));
        const order = { directories, isLimited: request.isLimited, signal, owner };
        const { answer, archives } = await pausedCopy(components, order);
        connection.write(lineOf(answer));
        for (const file of archives) {
          const archive = file.createReadStream({ start: 0, highWaterMark: PAYLOAD_BYTES_MAX });
          await pipeline(archive, connection, { end: false, signal });
        }
        return;
      }
      case "stream": {
        const directory = await find(request.volume);
        if (directory.path === undefined) throw new NotFoundError(`${request.volume} is gone`);
        if (!request.isLive) await requireNoWriter(engine, directory);
        connection.write(lineOf({}));
        await archiveToStream(directory.path, connection, { mayChange: request.isLive, signal });
        return;
      }
      case "replace": {
        await endReplacement(components);
        await requireNoWriter(engine, await find(request.volume));
        await replaceFiles(components, request, reader.bytes());
        const { path } = await find(request.volume);
        if (path !== undefined && DIRECTORY_LABEL in request.labels)
          await components.onRestored(path);
        connection.write(lineOf({}));
      }
    }
  }
}

interface Exchange {
  readonly connection: Duplex;
  readonly reader: PartReader;
  readonly signal: AbortSignal;
}
