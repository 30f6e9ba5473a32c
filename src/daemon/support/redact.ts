// Removes secrets from support bundles, because users send them to other people. Objects lose every value that may contain a secret; texts
// lose known secrets and whatever looks like one. Names and states remain.

import { shownAddress } from '../../api/backups/repository-access.ts'
import { BEFORE_HOOK_OUTPUT } from '../../api/hooks/task-hooks.ts'
import { settingOf } from '../../api/settings/table.ts'
import { isRecord } from '../../api/specs/spec-equality.ts'
import type { StoreView } from '../../manager/store/types.ts'

const REDACTED = '<redacted>'

/** Fields that contain a list. Each entry is replaced, because it may be a password; the number of entries remains visible. */
const LISTS: ReadonlySet<string> = new Set(['Command', 'Args', 'Test', 'Cmd', 'Entrypoint'])
/** Fields that contain a map. Its keys are kept, and its values are replaced. */
const MAPS: ReadonlySet<string> = new Set(['Labels', 'Options', 'DriverOpts', 'Sysctls'])
/** Labels and options that swarmd or Docker define. Their values are kept. */
const KNOWN_NAMES =
  /^(com\.docker\.(stack|swarm|service|network)\.|io\.swarmctl\.|encrypted$|max-size$|max-file$|mode$|com\.docker\.network\.)/
/**
 * Values of environment variables are removed from logs only if they have at least this length. Shorter ones (`info`, `8080`) appear there
 * for other reasons.
 */
const MIN_REDACTED_LENGTH = 8
const SECRET_NAMES = /^data$|passw|token|secret_?key|private|authorization|registryauth|cakey|unlock|credentials?$/i

/** A deep copy without values of environment variables, commands, labels, driver options and payloads. */
export function redact(value: unknown): unknown {
  return redactWith(value, wordsOf(value))
}

/** Returns the values of all environment variables in the object, so that they can be removed from error messages that repeat them. */
function wordsOf(value: unknown): readonly string[] {
  if (Array.isArray(value)) return value.flatMap(wordsOf)
  if (typeof value !== 'object' || value === null) return []
  return Object.entries(value).flatMap(([name, inner]) =>
    name === 'Env' && Array.isArray(inner) ? environmentValues(inner) : wordsOf(inner),
  )
}

function redactWith(value: unknown, words: readonly string[]): unknown {
  if (typeof value === 'string') return scrub(value, words)
  if (Array.isArray(value)) return value.map((each) => redactWith(each, words))
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, redactField(name, inner, words)]))
}

function redactField(name: string, value: unknown, words: readonly string[]): unknown {
  if (Array.isArray(value) && name === 'Env') return value.map((entry) => `${String(entry).split('=')[0]}=${REDACTED}`)
  if (Array.isArray(value) && LISTS.has(name)) return value.map(() => REDACTED)
  if (MAPS.has(name) && isRecord(value)) {
    const kept = (key: string, inner: unknown) =>
      KNOWN_NAMES.test(key) && !settingOf('service', key)?.holdsEnvironment ? redactWith(inner, words) : REDACTED
    return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, kept(key, inner)]))
  }
  // The output of a health check may contain any of the task's secrets.
  if (name === 'Output' && value !== '') return REDACTED
  if (SECRET_NAMES.test(name) && value !== null) return REDACTED
  return redactWith(value, words)
}

const PATTERNS: readonly (readonly [RegExp, string])[] = [
  [new RegExp(`(${BEFORE_HOOK_OUTPUT}).*`, 'g'), `$1${REDACTED}`],
  [/SWM(TKN|KEY)-1-[0-9A-Za-z-]+/g, `SWM$1-1-${REDACTED}`],
  [/-----BEGIN [A-Z ]*PRIVATE KEY-----[\s\S]*?(-----END [A-Z ]*PRIVATE KEY-----|$)/g, REDACTED],
  [/(\w:\/\/)[^\s/@"']+@/g, `$1${REDACTED}@`],
  [/((?:passw(?:or)?d|token|secret|api[-_]?key)=)[^\s"',;&\\]+/gi, `$1${REDACTED}`],
  [/(\b(?:bearer|basic) )[\w+/=.-]{8,}/gi, `$1${REDACTED}`],
]

/**
 * Removes known secrets, and everything that looks like a secret, from a text.
 * @param words known secrets; those of fewer than 4 characters are ignored, because they match everywhere
 */
export function scrub(text: string, words: readonly string[]): string {
  let clean = text
  for (const word of words) if (word.length >= 4) clean = clean.replaceAll(word, REDACTED)
  for (const [pattern, replacement] of PATTERNS) clean = clean.replace(pattern, replacement)
  return clean
}

/** Yields all secret values of the cluster, so that they can be removed from logs. They come in no order and may repeat. */
export function* secretsOf(view: StoreView): Iterable<string> {
  for (const { spec } of view.list('secret')) yield* spellings(spec.Data ?? '')
  for (const { spec } of view.list('config')) yield* spellings(spec.Data ?? '')
  for (const { spec, previousSpec, liveSpecs = [], registryAuth, previousRegistryAuth } of view.list('service')) {
    yield* [spec, previousSpec, ...liveSpecs.map((live) => live.spec)]
      .flatMap((one) => [...wordsOf(one)])
      .filter((word) => word.length >= MIN_REDACTED_LENGTH)
    for (const auth of [registryAuth, previousRegistryAuth]) if (auth !== '') yield* loginWords(auth)
  }
  for (const { address } of view.list('channel')) yield address
  for (const { access, keys } of view.list('repository')) {
    yield* [access.password, access.sshKey ?? '', keys.recipient]
    if (shownAddress(access.address) !== access.address) yield access.address
    yield* Object.values(access.environment).filter((word) => word.length >= MIN_REDACTED_LENGTH)
  }
  const cluster = view.cluster()
  if (cluster?.unlockKey) yield cluster.unlockKey
}

/** The X-Registry-Auth header, and the passwords in it. */
function loginWords(auth: string): readonly string[] {
  const text = Buffer.from(auth, 'base64url').toString('utf8')
  const passwords = [...text.matchAll(/"(?:password|auth|identitytoken|registrytoken)"\s*:\s*"([^"]+)"/gi)]
  return [auth, ...passwords.map(([, word = '']) => word)]
}

/** The forms in which the data of a secret may appear in a text: base64 and decoded. */
function spellings(base64: string): readonly string[] {
  const text = Buffer.from(base64, 'base64').toString('utf8')
  return [base64, text, text.trim()].filter((word) => word !== '')
}

function environmentValues(entries: readonly unknown[]): readonly string[] {
  return entries.map((entry) => String(entry).replace(/^[^=]*=?/, '')).filter((word) => word !== '')
}
