// Keeps the end of what a hook prints, for the task's error. Secrets are taken out first, so that no cut leaves a part of one.

import { StringDecoder } from 'node:string_decoder'
import { payloadsOf } from './multiplexed.ts'

const SHOWN_CHARACTERS = 500
/** A shorter text stands in the output for other reasons. */
const TELLING_LENGTH = 4
const MASK = '***'

export class HookOutput {
  /** the longest first, because one may contain another */
  readonly #hidden: readonly string[]
  #text = ''

  /** @param secrets each line is hidden by itself, because a log may begin in the middle of a secret */
  constructor(secrets: readonly string[]) {
    const lines = secrets.flatMap((secret) => secret.split('\n').map((line) => line.trim()))
    this.#hidden = [...new Set(lines)]
      .filter((line) => line.length >= TELLING_LENGTH)
      .sort((a, b) => b.length - a.length)
  }

  async read(frames: AsyncIterable<Uint8Array>): Promise<void> {
    const decoder = new StringDecoder()
    const kept = SHOWN_CHARACTERS + (this.#hidden[0]?.length ?? 0)
    for await (const payload of payloadsOf(frames)) {
      const whole = this.#text + decoder.write(payload)
      this.#text = this.#hidden.reduce((text, secret) => text.replaceAll(secret, MASK), whole).slice(-kept)
    }
  }

  /** One line. */
  get text(): string {
    return this.#text
      .slice(-SHOWN_CHARACTERS)
      .replace(/[\p{Cc}\p{Cs}]+/gu, ' ')
      .trim()
  }
}
