// Runs jobs that each need some nodes for themselves.

/**
 * Begins each job as soon as its nodes are free. A failure does not stop the others.
 * @param nodesAtOnce how many nodes may be in use; a job that needs more runs alone
 * @throws the first error, when all work has ended
 */
export async function onFreeNodes<Job extends { readonly nodeIds: readonly string[] }>(
  jobs: readonly Job[],
  nodesAtOnce: number,
  work: (job: Job) => Promise<void>,
): Promise<void> {
  const waiting = new Set(jobs)
  const running = new Map<Job, Promise<unknown>>()
  const errors: unknown[] = []
  const fits = ({ nodeIds }: Job): boolean => {
    const used = [...running.keys()].flatMap((job) => job.nodeIds)
    return (
      used.length === 0 || (used.length + nodeIds.length <= nodesAtOnce && !nodeIds.some((id) => used.includes(id)))
    )
  }
  while (waiting.size + running.size > 0) {
    for (const job of waiting) {
      if (!fits(job)) continue
      waiting.delete(job)
      const ended = work(job).catch((error: unknown) => errors.push(error))
      running.set(
        job,
        ended.then(() => running.delete(job)),
      )
    }
    await Promise.race(running.values())
  }
  if (errors.length > 0) throw errors[0]
}
