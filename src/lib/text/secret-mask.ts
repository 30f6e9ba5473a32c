// Redacts known secrets from a program's output.

/** Shorter secrets are not redacted, because such text also appears in output by chance. */
const MIN_REDACTED_LENGTH = 4
const MASK = '***'

export class SecretMask {
  /** the texts to redact, the longest first, because one text may contain another */
  readonly #hidden: readonly string[]

  /** Each line of a secret is redacted separately, because a log may begin in the middle of a secret. */
  constructor(secrets: readonly string[]) {
    const lines = secrets.flatMap((secret) => secret.split('\n').map((line) => line.trim()))
    this.#hidden = [...new Set(lines)]
      .filter((line) => line.length >= MIN_REDACTED_LENGTH)
      .sort((a, b) => b.length - a.length)
  }

  /** the length of the longest hidden text */
  get longest(): number {
    return this.#hidden[0]?.length ?? 0
  }

  apply(output: string): string {
    return this.#hidden.reduce((text, secret) => text.replaceAll(secret, MASK), output)
  }
}
