/** Runs a function of the keeper in this process' network namespace: `use-address.ts add|remove ADDRESS`. */
import { keepProcessAlive } from "../../../src/base/clock.ts";
import { addAddress, removeAddress } from "../../../src/node/keeper/address-on-link.ts";

/** No keeper renews the address. */
const LIFETIME_S = 300;

const [verb, address = ""] = process.argv.slice(2);
const held = { address, link: "eth0" };
using _alive = keepProcessAlive();
await (verb === "add" ? addAddress(held, LIFETIME_S) : removeAddress(held));
