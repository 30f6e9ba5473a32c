// Keeps the end of a hook's output, for the task's error message. Secrets are masked before the output is truncated, because a secret that
// is cut in two would no longer be recognized.

import { StringDecoder } from 'node:string_decoder'
import { framesOf } from '../../api/logs/log-frames.ts'
import { SecretMask } from '../../lib/text/secret-mask.ts'

const SHOWN_CHARACTERS = 500

export class HookOutput {
  readonly #mask: SecretMask
  #text = ''

  constructor(secrets: readonly string[]) {
    this.#mask = new SecretMask(secrets)
  }

  async read(frames: AsyncIterable<Uint8Array>): Promise<void> {
    const decoder = new StringDecoder()
    const kept = SHOWN_CHARACTERS + this.#mask.longest
    for await (const portion of framesOf(frames)) {
      for (const { payload } of portion) this.#text = this.#mask.apply(this.#text + decoder.write(payload)).slice(-kept)
    }
  }

  /** The kept output as a single line. */
  get text(): string {
    return this.#text
      .slice(-SHOWN_CHARACTERS)
      .replace(/[\p{Cc}\p{Cs}]+/gu, ' ')
      .trim()
  }
}
