// Distinguishes a client that could not get an image's digest from a client that does not want a digest. Both send the bare tag in their
// update, but only the first has just asked for the digest, on the same connection.

import type { IncomingMessage, ServerResponse } from 'node:http'
import { isOnlyLocal } from '../../../api/images/deployed-digest.ts'
import { LOGIN_HEADER, paddedLogin } from '../../../api/images/registry-login.ts'
import { tryJson } from '../../../lib/encoding/try-json.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { unlessRefused } from '../../../worker/docker/docker-over.ts'
import type { Engine } from '../../engine/engine.ts'
import { asList, asObject, asText } from '../../engine/engine-json.ts'
import type { AuthorizedRequest } from '../http/authorized-request.ts'
import { type Call, sendText } from '../http/call.ts'

export interface FailedLookUp {
  readonly image: string
  readonly cause: string
}

/** The failure is stored in a request header, so that it also reaches the leader when the update is forwarded. */
const HEADER = 'x-swarmd-failed-look-up'
const CAUSE_CHARACTERS = 500

export class FailedLookUps {
  readonly #engine: Engine
  /** the failed look-up of each connection, kept until the connection's next write request */
  readonly #failures = new WeakMap<object, FailedLookUp>()

  constructor(engine: Engine) {
    this.#engine = engine
  }

  /** Answers `GET /distribution/{name}/json` with the engine's answer. */
  async lookUp(image: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { socket, url = '/', headers } = request
    this.#failures.delete(socket)
    const gone = new AbortController()
    response.once('close', () => gone.abort())
    const login = headers[LOGIN_HEADER]
    const sent = typeof login === 'string' ? { [LOGIN_HEADER]: paddedLogin(login) } : {}
    const { status, body } = await this.#engine.get(await this.#engine.versionedUrl(url), 'GET', gone.signal, sent)
    if (status >= 400 && !(await this.#hasOnlyLocal(image, gone.signal))) {
      const cause = asText(asObject(tryJson(body)).message) || `status ${status}`
      this.#failures.set(socket, { image, cause: cause.slice(0, CAUSE_CHARACTERS) })
    }
    sendText({ response }, status, 'application/json', body)
  }

  /** If the connection's last digest look-up has failed, adds that failure to a POST's headers, where `failedLookUp` reads it. */
  mark(request: IncomingMessage): void {
    const failure = request.method === 'POST' && this.#failures.get(request.socket)
    if (!failure) return
    this.#failures.delete(request.socket)
    request.headers[HEADER] = new URLSearchParams({ ...failure }).toString()
  }

  async #hasOnlyLocal(image: string, signal: AbortSignal): Promise<boolean> {
    const found = await this.#engine.docker(signal).getImage(encodeURI(image)).inspect().catch(unlessRefused)
    return found !== undefined && isOnlyLocal({ RepoDigests: asList(found.RepoDigests).map(asText) })
  }
}

/** The image whose digest the request asks for; undefined for all other requests. */
export function lookedUpImage({ method, target }: AuthorizedRequest): string | undefined {
  return method === 'GET' ? /^\/distribution\/(.+)\/json$/.exec(target.path)?.[1] : undefined
}

export function failedLookUp({ request }: Call): FailedLookUp | undefined {
  const fields = new URLSearchParams(request.headers[HEADER]?.toString())
  const image = fields.get('image')
  return image ? { image, cause: printable((fields.get('cause') ?? '').slice(0, CAUSE_CHARACTERS)) } : undefined
}
