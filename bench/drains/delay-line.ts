/** A program that joins two tun links with a delay: `delay-line.ts ONE OTHER MILLISECONDS`. Not every kernel has netem. */
import { joinTuns } from "../../test/netns/fast-path/tun.ts";

const [one = "", other = "", delayMs] = process.argv.slice(2);
joinTuns(one, other, Number(delayMs));
