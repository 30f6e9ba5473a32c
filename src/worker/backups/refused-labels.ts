// From 0.17 on, `restic restore` removes the attributes that a snapshot lacks. SELinux refuses that for a file's label, so restic reports
// each file of a snapshot from a node without SELinux, and fails, although the files are complete. This takes those reports out of its
// standard error. `--exclude-xattr` is no way out: 0.17 lacks it, and a bind-mounted folder would lose the labels that its snapshot has.

const REPORT = 'ignoring error for /'
const REMOVAL = ': xattr.LRemove '
const REFUSAL = ' security.selinux: permission denied'
/** A report has two paths. */
const MAX_REPORT_LENGTH = 16_384

export class RefusedLabels {
  readonly #pass: (line: string) => void
  /** the lines of an unfinished report; it has several if the file's name has a line break */
  #held: readonly string[] = []
  #count = 0
  #areOnlyErrors = false

  /** @param pass gets all other lines */
  constructor(pass: (line: string) => void) {
    this.#pass = pass
  }

  /** Whether restic has gone through all files, and has counted no other error. */
  get areOnlyErrors(): boolean {
    return this.#areOnlyErrors
  }

  take(line: string): void {
    if (line.startsWith(REPORT) || line.startsWith('Fatal: ')) this.flush()
    this.#held = [...this.#held, line]
    const text = this.#held.join('\n')
    const mayBeRefusal = text.startsWith(REPORT) && (text.includes(REMOVAL) || !text.includes(': '))
    if (mayBeRefusal && text.endsWith(REFUSAL)) {
      this.#count++
      this.#held = []
    } else if (this.#count > 0 && text === `Fatal: There were ${this.#count} errors`) {
      this.#areOnlyErrors = true
      this.#held = []
    } else if (!mayBeRefusal || text.length > MAX_REPORT_LENGTH) this.flush()
  }

  flush(): void {
    for (const line of this.#held) this.#pass(line)
    this.#held = []
  }
}
