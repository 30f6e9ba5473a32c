// Takes hidden values out of texts that may quote them: the errors of engines, templates, hooks and ACME orders.

import { BEFORE_HOOK_OUTPUT } from '../../api/hooks/task-hooks.ts'
import type { Rights } from '../../api/rbac/rights.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { HIDDEN, hiddenValues, seesEnvironment } from './hidden-values.ts'

/** Shorter values, such as `1` or `info`, are not redacted, because they appear in errors by coincidence. */
const TELLING_LENGTH = 6
/** Matches template errors, in which the rest of the message quotes the template and must be hidden. */
const TEMPLATE_ERROR = { secret: /(failed to expand secret).*/s, any: /(failed to expand|expanding \w+ failed).*/s }
/** A cache, because clients poll a release, and its reasons are compared with every revision of their services. */
const VALUES = {
  with: new WeakMap<ServiceSpec, readonly string[]>(),
  without: new WeakMap<ServiceSpec, readonly string[]>(),
}

/** @param spec of the service or task that the text is about */
export function withoutValues(text: string, spec: ServiceSpec, rights: Rights): string {
  if (text === '') return text
  let shown = text.replace(seesEnvironment(rights) ? TEMPLATE_ERROR.secret : TEMPLATE_ERROR.any, `$1: ${HIDDEN}`)
  for (const value of tellingValues(spec, rights)) shown = shown.replaceAll(value, HIDDEN)
  shown = shown.replace(/(the copy hook in [^:]*): .*/s, `$1: ${HIDDEN}`)
  const output = seesEnvironment(rights) ? -1 : shown.indexOf(BEFORE_HOOK_OUTPUT)
  if (output >= 0) shown = `${shown.slice(0, output)}${BEFORE_HOOK_OUTPUT}${HIDDEN}`
  // The engine quotes mount options in a different order, so the exact match above misses them.
  return shown.replace(/\b(pass(?:word|wd)?|secret|token)=[^\s,]+/gi, `$1=${HIDDEN}`)
}

/** The output of the DNS hook may contain the provider's login, and the path of an ACME server's URL may be a token. */
export function shownOrderText(text: string): string {
  return text
    .replace(/(the DNS hook failed).*/s, `$1: ${HIDDEN}`)
    .replace(/(https?:\/\/)(?:[^\s/@]*@)?([^\s/]+)\S*/g, '$1$2')
}

function tellingValues(spec: ServiceSpec, rights: Rights): readonly string[] {
  const known = seesEnvironment(rights) ? VALUES.with : VALUES.without
  const values = known.get(spec) ?? hiddenValues(spec, rights).filter(({ length }) => length >= TELLING_LENGTH)
  known.set(spec, values)
  return values
}
