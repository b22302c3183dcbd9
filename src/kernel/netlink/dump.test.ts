import assert from "node:assert/strict";
import { constants } from "node:os";
import { after, it } from "node:test";
import { libc } from "../system/libc.ts";
import { dump } from "./dump.ts";
import { NLM_F_DUMP, request } from "./message.ts";
import { NETLINK_ROUTE, openNetlinkSocket } from "./netlink-socket.ts";

const RTM_GETRULE = 34;
const AF_APPLETALK = 5;
const { EAFNOSUPPORT } = constants.errno;

const fd = openNetlinkSocket(libc(), NETLINK_ROUTE);
after(() => void libc().close(fd));

it("a list that the kernel ends with an errno fails, unless that errno means an empty list", () => {
  const message = request(RTM_GETRULE, NLM_F_DUMP, 1, [Buffer.alloc(12).fill(AF_APPLETALK, 0, 1)]);
  const asked = { message, what: "the rules" };
  assert.throws(() => [...dump(fd, asked)], { errno: EAFNOSUPPORT });
  const parts = [...dump(fd, { ...asked, emptyErrnos: [EAFNOSUPPORT] })];
  assert.deepEqual(
    parts.flatMap(({ bodies }) => bodies),
    [],
  );
});
