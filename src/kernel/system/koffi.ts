/**
 * koffi, configured for the whole process. koffi accepts a configuration only before it loads its first library.
 * Every module therefore imports it from here.
 */
import koffi from "koffi";

/** As large as a program's own stack. libnftables 1.1 needs more than the 128 KiB that koffi gives an asynchronous call. */
const STACK_BYTES = 8 * 1024 * 1024;

koffi.config({ sync_stack_size: STACK_BYTES, async_stack_size: STACK_BYTES });

export default koffi;
