// The generated tables of docs/reference/settings.md.

import type { Setting } from '../../src/api/settings/setting.ts'
import { TOPICS } from '../../src/api/settings/table.ts'
import { code, type DocTables, table } from '../support/doc-tables.ts'

const COLUMNS = {
  label: ({ label }) => code(label),
  on: ({ scopes }) => scopes.join(', '),
  by: ({ writer = '' }) => writer,
  meaning: ({ help, later }) => (later ? `${help}; only \`swarm init\` accepts it` : help),
  value: ({ format }) => format.accepted,
  default: ({ byDefault, unset }) => unset ?? (byDefault === undefined ? '' : code(byDefault)),
  role: ({ role, adminValues }) => (adminValues ? `${role}; admin for ${adminValues.name}` : role),
  'host-access': ({ needsHostAccess: needs }) => (needs === true ? 'yes' : needs ? 'for what reaches the host' : ''),
} satisfies Record<string, (setting: Setting) => string>

type Column = keyof typeof COLUMNS

const OF_CLUSTER: readonly Column[] = ['label', 'meaning', 'value', 'default']
const OF_SERVICE: readonly Column[] = [...OF_CLUSTER, 'role']

const LAYOUT: Readonly<Record<keyof typeof TOPICS, readonly Column[]>> = {
  cluster: OF_CLUSTER,
  ranges: OF_CLUSTER,
  proxy: OF_CLUSTER,
  services: OF_SERVICE,
  routes: OF_SERVICE,
  containers: ['label', 'meaning', 'value', 'host-access', 'role'],
  volumes: ['label', 'on', ...OF_SERVICE.slice(1)],
  backups: ['label', 'on', ...OF_SERVICE.slice(1)],
  written: ['label', 'on', 'by', 'meaning'],
}

export function settingsTables(): DocTables {
  const tables = Object.entries<readonly Setting[]>(TOPICS).map(([topic, settings]) => {
    const columns = LAYOUT[topic as keyof typeof TOPICS]
    const rows = settings.map((setting) => columns.map((name) => COLUMNS[name](setting).replace(/[|*]/g, '\\$&')))
    return [topic, table(columns, rows)] as const
  })
  return Object.fromEntries(tables)
}
