// The table of docs/reference/api.md, from the routes of a real API server.

import { readdirSync, readFileSync } from 'node:fs'
import { ACTIONS } from '../../src/api/rbac/rights.ts'
import type { RequestName } from '../../src/daemon/api/http/request-name.ts'
import { compareText } from '../../src/lib/text/compare-text.ts'
import { code, type DocTables, table } from './doc-tables.ts'
import { serveApi } from './served-api.ts'

/** The files that declare a type, by its name. */
type TypeFiles = ReadonlyMap<string, readonly string[]>

const TYPE_FOLDERS = ['src/api', 'src/daemon/api']

/** The rows of the route table below `/swarmd/`. */
export async function ownRequests(): Promise<readonly RequestName[]> {
  const cleanUps: (() => unknown)[] = []
  const { server } = await serveApi({ teardown: (cleanUp) => void cleanUps.unshift(cleanUp) })
  for (const cleanUp of cleanUps) await cleanUp()
  return server.requests.filter(({ path }) => path.startsWith('/swarmd/'))
}

/** @throws {Error} for a request without a purpose, and for a name that is not that of exactly one type */
export function requestTables(requests: readonly RequestName[]): DocTables {
  const types = typeFiles()
  const rows = requests
    .toSorted((a, b) => compareText(a.path, b.path) || compareText(a.method, b.method))
    .map(({ method, path, action, purpose, body = '', answer = '' }) => {
      const request = `${method} ${path}`
      if (!purpose) throw new Error(`the route ${request} has no purpose`)
      const role = `${ACTIONS[action].role}${action === 'logs' ? ', or viewer with `--logs`' : ''}`
      return [code(request), purpose, role, linked(body, types, request), linked(answer, types, request)]
    })
  return { requests: table(['request', 'purpose', 'role', 'body', 'answer'], rows) }
}

function linked(text: string, types: TypeFiles, request: string): string {
  return text.replace(/\{[^}]*\}|\b([A-Z]\w*)(?:\[\])?/g, (whole, name: string | undefined) => {
    if (name === undefined) return code(whole)
    const [file, ...others] = types.get(name) ?? []
    if (file === undefined) throw new Error(`the route ${request} names the type ${name}, which does not exist`)
    if (others.length > 0) throw new Error(`the route ${request} names the type ${name}, which several files declare`)
    return `[${code(whole)}](../../${file})`
  })
}

function typeFiles(): TypeFiles {
  const files = TYPE_FOLDERS.flatMap((folder) =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.ts'))
      .map((name) => `${folder}/${name}`),
  )
  const types = new Map<string, readonly string[]>()
  for (const file of files) {
    for (const [, name = ''] of readFileSync(file, 'utf8').matchAll(/^(?:export )?(?:interface|type) (\w+)/gm))
      types.set(name, [...(types.get(name) ?? []), file])
  }
  return types
}
