/** Runs a function of the keeper in this process' network namespace: `use-address.ts add|remove ADDRESS`. */
import { addAddress, removeAddress } from "../../../src/node/keeper/address-on-link.ts";

const [verb, address = ""] = process.argv.slice(2);
await (verb === "add" ? addAddress : removeAddress)({ address, link: "eth0" });
