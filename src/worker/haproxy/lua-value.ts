// Writes data as Lua source. A string is always one literal, whatever it contains, so what users write stays text.

export type LuaValue =
  | string
  | number
  | boolean
  | undefined
  | readonly LuaValue[]
  | { readonly [key: string]: LuaValue }

/** A file that returns the value. */
export function luaFile(value: LuaValue): string {
  return `return ${literalOf(value)}\n`
}

function literalOf(value: LuaValue): string {
  if (value === undefined) return 'nil'
  if (typeof value === 'string') return `"${value.replace(/[^ !#-[\]-~]+/g, escaped)}"`
  if (typeof value !== 'object') return String(value)
  if (Array.isArray(value)) return `{${value.map(literalOf).join()}}`
  const fields = Object.entries(value).filter(([, field]) => field !== undefined)
  return `{${fields.map(([key, field]) => `[${literalOf(key)}]=${literalOf(field)}`).join()}}`
}

function escaped(text: string): string {
  return Buffer.from(text).toString('hex').replace(/../g, '\\x$&')
}
