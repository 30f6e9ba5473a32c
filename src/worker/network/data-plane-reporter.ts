// Sends the leader this node's network status: the data plane's last report, plus the problems that only swarmd knows.

import { type DataPlaneProblem, type DataPlaneReport, MAX_REPORTED } from '../../api/networks/data-plane.ts'

export class DataPlaneReporter {
  readonly #send: (report: DataPlaneReport) => boolean
  #fromDataPlane: DataPlaneReport | undefined
  #ownProblems: readonly DataPlaneProblem[] = []
  #report: DataPlaneReport | undefined
  #sent: DataPlaneReport | undefined

  /** @param send returns false if no manager can take the report now */
  constructor(send: (report: DataPlaneReport) => boolean) {
    this.#send = send
  }

  /** Whether the data plane has told what it has, or why it does not work. One that is still starting says that it is in no cluster. */
  get hasHeard(): boolean {
    return this.#fromDataPlane?.problems.some(({ code }) => code === 'NOT_IN_CLUSTER') === false
  }

  onReport(report: DataPlaneReport): void {
    this.#fromDataPlane = report
    this.#report = { ...report, problems: [...this.#ownProblems, ...report.problems].slice(0, MAX_REPORTED) }
    this.flush()
  }

  setOwnProblems(problems: readonly DataPlaneProblem[]): void {
    if (problems.length + this.#ownProblems.length === 0) return
    this.#ownProblems = problems
    if (this.#fromDataPlane) this.onReport(this.#fromDataPlane)
  }

  /** Returns the report for the first message of a session, and counts it as sent. */
  takeForHello(): DataPlaneReport | undefined {
    this.#sent = this.#report
    return this.#report
  }

  /** Sends the report, unless the leader already has it. */
  flush(): void {
    const report = this.#report
    if (report && report !== this.#sent && this.#send(report)) this.#sent = report
  }
}
