/** Docker's range for published ports without a number, in ingress and in host mode. */
export const DYNAMIC_PORT_FIRST = 30_000;
export const DYNAMIC_PORT_LAST = 32_767;
