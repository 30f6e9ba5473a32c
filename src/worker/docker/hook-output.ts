// Keeps the end of what a hook prints, for the task's error. Secrets are taken out first, so that no cut leaves a part of one.

import { StringDecoder } from 'node:string_decoder'
import { SecretMask } from '../../lib/secret-mask.ts'
import { payloadsOf } from './multiplexed.ts'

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
    for await (const payload of payloadsOf(frames)) {
      const whole = this.#text + decoder.write(payload)
      this.#text = this.#mask.apply(whole).slice(-kept)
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
