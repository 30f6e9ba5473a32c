// Moves one file of a repository within its store. restic before 0.17 has no command that takes a single pack away.

import { createHash, createHmac } from 'node:crypto'
import { mkdir, rename } from 'node:fs/promises'
import { request as httpRequest } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { dirname, join, posix } from 'node:path'
import { backendOf, type RepositoryAccess, sftpLogin } from '../../api/backups/repository-access.ts'
import { withinTime } from '../../lib/async/within-time.ts'
import { CodedError } from '../../lib/errors.ts'
import { type HttpAnswer, readAnswer, responseTo } from '../../lib/net/http-exchange.ts'
import { runProgram } from '../../lib/process/program.ts'
import { type Clock, formatTime } from '../../lib/time/clock.ts'

/** Both paths are relative to the repository. */
interface Move {
  readonly from: string
  readonly to: string
}

interface Means {
  readonly sshOptions: readonly string[]
  readonly clock: Clock
  readonly signal: AbortSignal
}

const WITHIN_MS = 120_000
const MAX_ANSWER_BYTES = 64 * 1024

export function moveStoredFile(access: RepositoryAccess, move: Move, means: Means): Promise<void> {
  return withinTime(means.clock, WITHIN_MS, means.signal, (signal) => {
    switch (backendOf(access.address)) {
      case 'folder':
        return inFolder(access.address.replace(/^local:/, ''), move)
      case 'sftp':
        return overSftp(access.address, move, { ...means, signal })
      case 's3':
        return inS3(access, move, { ...means, signal })
      case 'rest':
        throw new CodedError('FAILED_PRECONDITION', 'a REST server has no place for it')
    }
  })
}

async function inFolder(folder: string, { from, to }: Move): Promise<void> {
  await mkdir(dirname(join(folder, to)), { recursive: true, mode: 0o700 })
  await rename(join(folder, from), join(folder, to))
}

async function overSftp(address: string, { from, to }: Move, { sshOptions, signal }: Means): Promise<void> {
  const { host = '' } = sftpLogin(address) ?? {}
  const [, inUrl, plain = ''] = /^sftp:(?:\/\/[^/]*\/(.*)|[^:]*:(.*))$/.exec(address) ?? []
  const folder = inUrl === undefined ? plain : decodeURIComponent(inUrl)
  const quoted = (path: string): string => `"${posix.join(folder, path).replace(/["\\]/g, '\\$&')}"`
  // The dash lets the first command fail, as it does if the folder exists.
  const input = `-mkdir ${quoted(posix.dirname(to))}\nrename ${quoted(from)} ${quoted(to)}\n`
  await runProgram('sftp', ['-b', '-', ...sshOptions, host.includes(':') ? `[${host}]` : host], { input, signal })
}

async function inS3(access: RepositoryAccess, { from, to }: Move, means: Means): Promise<void> {
  const { HTTP_PROXY, HTTPS_PROXY, AWS_DEFAULT_REGION } = access.environment
  if (HTTP_PROXY || HTTPS_PROXY) throw new CodedError('FAILED_PRECONDITION', 'the store is behind a proxy')
  const base = new URL(access.address.replace(/^s3:(?!https?:)\/*/, 'https://').replace(/^s3:/, ''))
  const pathOf = (name: string): string =>
    posix
      .join(decodeURIComponent(base.pathname), name)
      .replace(/[^\w.~/-]+/g, (others) => Buffer.from(others).toString('hex').toUpperCase().replace(/../g, '%$&'))
  let region = AWS_DEFAULT_REGION ?? 'us-east-1'
  const ask = async (method: string, name: string, headers: Readonly<Record<string, string>> = {}): Promise<void> => {
    const send = () => askS3(access, { method, url: new URL(pathOf(name), base), region, headers }, means)
    let answer = await send()
    const [, named] = /<Region>([\w-]+)</.exec(answer.body) ?? []
    if (named && named !== region) {
      region = named
      answer = await send()
    }
    // A copy can fail after the status 200.
    const [, code] = /<Code>(\w+)</.exec(answer.body) ?? []
    if (answer.status >= 300 || code) throw new CodedError('UNKNOWN', `the store answers ${code ?? answer.status}`)
  }
  await ask('PUT', to, { 'x-amz-copy-source': pathOf(from) })
  await ask('DELETE', from)
}

interface S3Request {
  readonly method: string
  readonly url: URL
  readonly region: string
  /** with names in lower case */
  readonly headers: Readonly<Record<string, string>>
}

/** Sends a request without a body, signed with AWS Signature Version 4. */
async function askS3(
  { environment, caCertificate }: RepositoryAccess,
  { method, url, region, headers: given }: S3Request,
  { clock, signal }: Means,
): Promise<HttpAnswer> {
  const { AWS_ACCESS_KEY_ID: keyId, AWS_SECRET_ACCESS_KEY: secret, AWS_SESSION_TOKEN: token } = environment
  const hash = (text: string): string => createHash('sha256').update(text).digest('hex')
  const sign = (key: Buffer | string, text: string): Buffer => createHmac('sha256', key).update(text).digest()
  const time = `${formatTime(clock.wallMs()).slice(0, 19).replace(/[-:]/g, '')}Z`
  const own = { host: url.host, 'x-amz-content-sha256': hash(''), 'x-amz-date': time }
  const headers: Readonly<Record<string, string>> = {
    ...given,
    ...own,
    ...(token && { 'x-amz-security-token': token }),
  }
  const names = Object.keys(headers).sort()
  const lines = names.map((name) => `${name}:${headers[name]}`)
  const canonical = [method, url.pathname, '', ...lines, '', names.join(';'), hash('')].join('\n')
  const scope = [time.slice(0, 8), region, 's3', 'aws4_request']
  const key = scope.reduce<Buffer | string>(sign, `AWS4${secret}`)
  const signature = sign(key, ['AWS4-HMAC-SHA256', time, scope.join('/'), hash(canonical)].join('\n')).toString('hex')
  const authorization = `AWS4-HMAC-SHA256 Credential=${keyId}/${scope.join('/')}, SignedHeaders=${names.join(';')}, Signature=${signature}`
  const options = { method, headers: { ...headers, authorization }, agent: false, signal }
  const request =
    url.protocol === 'http:' ? httpRequest(url, options) : httpsRequest(url, { ...options, ca: caCertificate })
  return readAnswer(await responseTo(request), MAX_ANSWER_BYTES)
}
