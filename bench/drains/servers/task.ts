/** The common parts of the Node.js servers. Their arguments are the protocol, the kind of stop, and `answerKB`. */

/** The port of every server. */
export const PORT = 8000;
/** The directory with programs, configurations and the certificate, as a task sees it. */
export const MOUNT = "/bench";

const WORK_MS_MIN = 50;
const WORK_MS_MAX = 200;

/** Answers after the time that a request takes. */
export function afterWork(answer: () => void): void {
  setTimeout(answer, WORK_MS_MIN + Math.random() * (WORK_MS_MAX - WORK_MS_MIN));
}

/** At the stop signal, a graceful server exits when `finish` calls back. Others exit at once. */
export function onStop(finish: (done: () => void) => void): void {
  const exit = () => process.exit();
  process.on("SIGTERM", process.argv[3] === "graceful" ? () => finish(exit) : exit);
}
