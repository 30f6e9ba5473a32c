// Says why restic has failed. restic 0.14 ends with 1 for nearly everything, and no version has a code for what the store has answered, so
// this is the one place that reads its messages.

import { type RepositoryAccess, shownAddress } from '../../api/backups/repository-access.ts'
import { RepositoryDamage, type RepositoryErrorCode, repositoryError } from '../../api/backups/repository-errors.ts'
import type { CodedError } from '../../lib/errors.ts'

export interface ResticEnd {
  /** null: it was killed */
  readonly code: number | null
  /** lines of its standard error */
  readonly complaints: readonly string[]
  /** `retries`: the store kept failing. `silence`: it made no progress. `unreadable`: it could not read a file that it should store. */
  readonly stoppedFor?: 'retries' | 'silence' | 'unreadable' | undefined
}

export const INSTALL_RESTIC = 'install restic 0.14 or later, for example with "apt-get install restic"'

const BY_EXIT_CODE: Readonly<Record<number, RepositoryErrorCode>> = {
  3: 'SNAPSHOT_INCOMPLETE',
  10: 'REPOSITORY_MISSING',
  11: 'REPOSITORY_LOCKED',
  12: 'REPOSITORY_PASSWORD',
  127: 'RESTIC_MISSING',
}

const ABSENT = '(does not exist|no such file or directory)'
const REFUSED = String.raw`(\(40[13]\)|40[13] (Unauthorized|Forbidden)|access ?denied|permission denied|operation not permitted|read-only file system|signature we calculated|access key id|InvalidAccessKeyId|token (has expired|is expired|included in the request))`
const UNTRUSTED = /x509:|host key verification failed/i

/** These errors always mean damaged content in the repository, whatever else went wrong. */
const WRONG_CONTENT =
  /ciphertext verification failed|Pack ID does not match|unexpected file size|not found in (the )?(repository|index)|^Unknown blob/
/** A truncated pack. A broken connection gives the same message once, but its retry reports a network error. */
const SHORT_PACK = /^Load\(<data\/[^"]*(EOF|too short|\(416\)|range (is not|cannot be) satisf|InvalidRange)/i
/** What `restic restore` says about a file that it cannot write in full. */
export const IGNORED_FILE = /^ignoring error for \/.*: /

/** The first rule that matches a line decides. */
const BY_MESSAGE: readonly (readonly [RepositoryErrorCode, RegExp])[] = [
  ['REPOSITORY_FULL', /no space left|quota exceeded|exceeds? .*quota|insufficient storage|minimum free d(isk|rive)/i],
  ['REPOSITORY_PASSWORD', /^Fatal: wrong password or no key found/],
  ['REPOSITORY_LOCKED', /repository is already locked/],
  ['REPOSITORY_APPEND_ONLY', new RegExp(String.raw`^Remove\(<.*>\) .*: .*${REFUSED}`, 'i')],
  ['REPOSITORY_DAMAGED', WRONG_CONTENT],
  // S3 says of a revoked key that it "does not exist".
  ['REPOSITORY_DENIED', new RegExp(`: .*${REFUSED}`, 'i')],
  ['REPOSITORY_MISSING', new RegExp(String.raw`(unable to open config file|^Stat\(<config).*${ABSENT}`)],
  ['REPOSITORY_UNREACHABLE', UNTRUSTED],
  [
    'REPOSITORY_UNREACHABLE',
    /dial tcp|connection (refused|reset|lost|closed|timed out)|broken pipe|timeout|": (unexpected )?EOF|HTTP response(?! \(416)|ssh: |ssh command exited|sftp session/i,
  ],
  ['SNAPSHOT_MISSING', new RegExp(`no matching ID found|<snapshot/.*${ABSENT}|not found in snapshot`)],
  ['REPOSITORY_DAMAGED', SHORT_PACK],
  [
    'REPOSITORY_DAMAGED',
    new RegExp(`invalid data|does not match|<(data|index)/.*${ABSENT}|^blob .* not found|^pack \\w+: ${ABSENT}`),
  ],
  ['REPOSITORY_UNREACHABLE', /: (unexpected )?EOF/],
  ['REPOSITORY_DAMAGED', /contains (\d+ )?errors/],
]

const SUMMARIES: Readonly<Record<RepositoryErrorCode, (address: string) => readonly [what: string, advice: string]>> = {
  RESTIC_MISSING: () => ['restic is not installed', INSTALL_RESTIC],
  REPOSITORY_PASSWORD: (at) => [`the password does not open the repository ${at}`, 'check the password file'],
  REPOSITORY_MISSING: (at) => [
    `there is no repository at ${at}`,
    /^(local:)?\//.test(at) ? 'check the path, and mount the same folder on every node' : 'check the address',
  ],
  REPOSITORY_OTHER: (at) => [
    `${at} is another repository than the cluster's, or the nodes' key was removed`,
    'bring the right one back, or run "swarmctl backup init" again',
  ],
  REPOSITORY_UNREACHABLE: (at) => [
    `cannot reach ${at}`,
    'check the address, the server, and its certificate or host key',
  ],
  REPOSITORY_DENIED: (at) => [`${at} refuses the access`, 'check the credentials and their rights'],
  REPOSITORY_FULL: (at) => [`${at} is full`, 'give it more space'],
  REPOSITORY_LOCKED: (at) => [`another restic has locked ${at}`, 'wait for it, or run "restic unlock" if it has ended'],
  REPOSITORY_APPEND_ONLY: (at) => [`${at} refuses to delete files`, 'prune it with credentials that may'],
  REPOSITORY_DAMAGED: (at) => [`the repository ${at} is damaged`, 'run "swarmctl backup repair"'],
  SNAPSHOT_MISSING: (at) => [`the snapshot is not in ${at}`, 'choose another one from "swarmctl backup ls"'],
  SNAPSHOT_INCOMPLETE: () => ['restic could not read every file', "check the node's disk"],
  RESTIC_FAILED: (at) => [`restic has failed on ${at}`, 'try again, or run "restic check"'],
}

const MAX_DETAIL_LENGTH = 300
const UNREADABLE = 'cannot read '

export function resticFailure(end: ResticEnd, access: RepositoryAccess): CodedError {
  // A lock that another restic has just removed causes harmless complaints.
  const complaints = end.complaints.filter((line) => line.trim() !== '' && !line.startsWith('Load(<lock/'))
  // The name of a file must not pass for a message.
  const messages = complaints.filter((one) => !one.startsWith(UNREADABLE)).map((one) => one.replace(IGNORED_FILE, ': '))
  // restic retries a truncated pack, so silence after that message means that the store does not answer.
  const [said, line] = causeIn(messages.filter((one) => end.stoppedFor !== 'silence' || !SHORT_PACK.test(one))) ?? []
  const byStop = end.stoppedFor && (end.stoppedFor === 'unreadable' ? 'SNAPSHOT_INCOMPLETE' : 'REPOSITORY_UNREACHABLE')
  const code = said ?? byStop ?? BY_EXIT_CODE[end.code ?? -1] ?? 'RESTIC_FAILED'
  const last = complaints.find((one) => one.startsWith('Fatal: ')) ?? complaints.at(-1)
  const ending =
    end.stoppedFor === 'silence' ? 'it does not answer' : (last ?? `it ended with ${end.code ?? 'a signal'}`)
  return repositoryFailure(
    code,
    access,
    ['RESTIC_MISSING', 'REPOSITORY_PASSWORD'].includes(code) ? '' : (line ?? ending),
  )
}

/** @param detail restic's own words */
export function repositoryFailure(code: RepositoryErrorCode, access: RepositoryAccess, detail = ''): CodedError {
  const [what, advice] = SUMMARIES[code](shownAddress(access.address))
  const words = withoutSecrets(detail, access)
    .replace(/^(Fatal)?: | returned error, retrying after [^:]*/g, '')
    .replace(/\p{Cc}+/gu, ' ')
    .trim()
    .slice(0, MAX_DETAIL_LENGTH)
  const finding = `${what}${words && ` (${words})`}`
  if (code === 'REPOSITORY_DAMAGED') return new RepositoryDamage(finding, advice, detail.includes('<index/'))
  return repositoryError(code, `${finding}: ${advice}`)
}

/** The cause that these lines of restic's standard error name, and the line that names it. */
export function causeIn(lines: readonly string[]): readonly [RepositoryErrorCode, string] | undefined {
  for (const [code, form] of BY_MESSAGE) {
    const line = lines.find((one) => form.test(one))
    if (line !== undefined) return [code, line]
  }
  return undefined
}

/**
 * Whether the line announces a retry that is not worth waiting for. restic 0.18 would go on for 15 minutes.
 * @param passesDamage whether restic should skip a damaged file by itself, and continue with the others
 */
export function isHopeless(line: string, timeoutMs: number, passesDamage = false): boolean {
  const [, minutes = '0', seconds = '0'] =
    /returned error, retrying after (?:[\d.]+ms|(?:(\d+)m)?([\d.]+)s)/.exec(line) ?? []
  // Other programs' locks come and go, and a backup works even if the store keeps its locks.
  if (!line.includes('returned error, retrying') || /^(Load|Remove)\(<lock\//.test(line)) return false
  const [code] = causeIn([line]) ?? []
  if (passesDamage && code === 'REPOSITORY_DAMAGED') return false
  // restic tries the other keys next, and then says that none fits.
  if (new RegExp(`^Load\\(<key/.*${ABSENT}`).test(line) && code !== 'REPOSITORY_DENIED') return false
  const staysSo = ['REPOSITORY_FULL', 'REPOSITORY_APPEND_ONLY', 'REPOSITORY_MISSING', 'REPOSITORY_DENIED']
  // The delays grow by half or double, so those so far add up to a few times this one.
  const delayMs = 1000 * (60 * Number(minutes) + Number(seconds))
  return staysSo.includes(code ?? '') || UNTRUSTED.test(line) || delayMs > timeoutMs / 10
}

export function keepsLock(line: string): boolean {
  return line.startsWith('Remove(<lock/') && causeIn([line])?.[0] === 'REPOSITORY_APPEND_ONLY'
}

/** The lines of text in a line of restic's standard error. With `--json`, restic 0.18 wraps its last words. */
export function unwrapped(line: string): readonly string[] {
  if (!line.startsWith('{"message_type":"exit_error"')) return [reportedError(line) ?? line]
  const [, message = ''] = /"message":"((?:[^"\\]|\\.)*)"/.exec(line) ?? []
  return message.replaceAll('\\"', '"').replaceAll('\\u003c', '<').replaceAll('\\u003e', '>').split('\\n')
}

/** The text for a line of JSON in which `restic backup` reports a file that it cannot read; undefined for other lines. */
export function reportedError(line: string): string | undefined {
  if (!line.startsWith('{"message_type":"error"')) return undefined
  const [, item = 'a file'] = /"item":("(?:[^"\\]|\\.)*")/.exec(line) ?? []
  return `${UNREADABLE}${item}`
}

function withoutSecrets(text: string, { password, environment }: RepositoryAccess): string {
  const secret = Object.entries(environment).filter(([name]) => /SECRET|TOKEN|PASSWORD/.test(name))
  return [password, ...secret.map(([, value]) => value)]
    .reduce((rest, value) => rest.replaceAll(value, '***'), text)
    .replace(/(:\/\/[^:/@\s]*):[^/\s]*@/g, '$1:***@')
}
