import assert from "node:assert/strict";
import { once } from "node:events";
import { Duplex } from "node:stream";
import { test } from "node:test";
import * as fc from "fast-check";
import { NotFoundError, UnavailableError } from "../../base/errors.ts";
import { PAYLOAD_BYTES_MAX } from "./relay-frames.ts";
import { RelayStream } from "./relay-stream.ts";

const lost = () => new UnavailableError("lost");

/** The bytes that the answering side sends. */
async function wireOf(answer: (stream: RelayStream) => void): Promise<Buffer> {
  const sent: Buffer[] = [];
  const connection = new Duplex({
    read() {},
    write(chunk: Buffer, _encoding, done) {
      sent.push(chunk);
      done();
    },
  });
  const stream = new RelayStream("answering", lost).attach(connection);
  answer(stream);
  await new Promise((resolve) => stream.once("finish", resolve).once("close", resolve));
  return Buffer.concat(sent);
}

/** Reads the answer from a connection that delivers these bytes in pieces, and then closes in the normal way. */
async function answerIn(wire: Uint8Array, pieceBytes = wire.length): Promise<Buffer> {
  let at = 0;
  const connection = new Duplex({
    read() {
      const piece = wire.subarray(at, at + pieceBytes);
      at += pieceBytes;
      setImmediate(() => this.push(piece.length > 0 ? piece : null));
    },
    write: (_chunk, _encoding, done) => done(),
  });
  return Buffer.concat(await new RelayStream("asking", lost).attach(connection).toArray());
}

test("an answer arrives whole in pieces of any size, and one that is cut at any byte fails", async () => {
  const chunks = fc.array(fc.uint8Array({ maxLength: 40 }), { maxLength: 5 });
  await fc.assert(
    fc.property(chunks, fc.integer({ min: 1, max: 50 }), fc.nat(), async (data, piece, cut) => {
      const wire = await wireOf((stream) => {
        for (const chunk of data) stream.write(chunk);
        stream.end();
      });
      assert.deepEqual(await answerIn(wire, piece), Buffer.concat(data));
      await assert.rejects(answerIn(wire.subarray(0, cut % wire.length), piece), /lost/);
    }),
  );
});

test("a write that is longer than a frame arrives whole", async () => {
  const data = Buffer.alloc(3 * PAYLOAD_BYTES_MAX + 1, "abcdefg");
  assert.ok(data.equals(await answerIn(await wireOf((stream) => stream.end(data)), 16_384)));
});

test("a failure keeps its class, and an answer that is closed without its end fails", async () => {
  const failed = await wireOf((stream) => stream.destroy(new NotFoundError("no\u001b such")));
  await assert.rejects(answerIn(failed), { code: "not_found", message: "no  such" });
  await assert.rejects(answerIn(await wireOf((stream) => stream.destroy())), /lost/);
});

test("an invalid frame cuts a connection at once", async () => {
  for (const header of ["09000000", "02040001", "00000000"]) {
    const connection = new Duplex({ read() {} });
    const stream = new RelayStream("asking", lost).attach(connection);
    connection.push(Buffer.from(header, "hex"));
    assert.match(String(await once(stream, "error")), /lost/);
    assert.ok(connection.destroyed);
  }
});

test("any bytes give an answer or an error of Weft", async () => {
  await fc.assert(
    fc.property(fc.array(fc.constantFrom(0, 0, 0, 1, 2, 3, 4, 255)), async (bytes) => {
      await answerIn(Uint8Array.from(bytes), 3).catch((error: Error) => {
        assert.match(error.constructor.name, /^(Unavailable|System)Error$/);
      });
    }),
  );
});
