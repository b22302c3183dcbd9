/** Starts a stopwatch of this thread's processor time, in milliseconds. Other programs' load does not add to it. */
export function processorTime(): () => number {
  const start = process.threadCpuUsage();
  return () => {
    const { user, system } = process.threadCpuUsage(start);
    return (user + system) / 1_000;
  };
}
