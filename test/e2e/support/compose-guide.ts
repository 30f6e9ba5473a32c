// A reader of docs/guides/from-compose.md, who types its commands as they stand there. The hosts reach no registry, so an override file
// tells both programs not to pull.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { projectRoot } from '../../../lab/layout.ts'
import { IS_SOAK } from '../../support/soak.ts'
import { ComposeInstallation } from './compose-installation.ts'
import { waitFor } from './wait-for.ts'

const WAIT_MS = 180_000
const SHOWN_ADDRESS = /\b10\.77\.\d+\.\d+\b/
const PSQL = 'compose exec -T db psql -h 127.0.0.1 -U postgres -At'
const LOCAL = '{pull_policy: never, deploy: {update_config: {monitor: 1s}}}'
/** These commands run until the reader presses Ctrl-C, here after the first line that matches. */
const ENDLESS: readonly (readonly [RegExp, string])[] = [
  [/ logs -f /, 'GET /'],
  [/ port-forward /, '^Forwarding'],
]

const page = readFileSync(join(projectRoot, 'docs/guides/from-compose.md'), 'utf8')

export interface Layout {
  /** where Compose runs the project, and the reader types */
  readonly server: LabHost
  readonly manager: LabHost
  /** The cluster comes when the project already runs. */
  readonly formCluster: () => Promise<unknown>
}

/** Moves in, edits a file and goes back with today's data. The soak types the other sections too. */
export async function followComposeGuide(t: Test, { server, manager, formCluster }: Layout): Promise<void> {
  const user = new ComposeInstallation(t, 'shop', server, manager)
  t.teardown(async () => {
    await user.attempt(
      'set +e; swarmctl down; docker compose down -v; swarmctl volume rm -f $(swarmctl volume ls -q | grep shop_)',
    )
  })
  const type = (line: string) => user.type(asTyped(line, server))
  const typeAll = async (lines: readonly string[]): Promise<readonly string[]> => {
    const printed: string[] = []
    for (const line of lines) printed.push(await type(line))
    return printed
  }
  const rows = (program: string) =>
    waitFor(
      'the database',
      () => user.type(`set -o pipefail; ${program} ${PSQL} -c 'table notes' </dev/null | xargs`),
      WAIT_MS,
    )
  const site = () => waitFor('the site', () => type(`curl -f ${server.address}:8080`), WAIT_MS)

  user.write({
    'compose.yaml': blockAfter('# From Docker Compose'),
    'compose.override.yaml': `services: {web: ${LOCAL}, db: ${LOCAL}}`,
    'site.conf': 'server { listen 80; return 200 "open\\n"; }\n',
    'db.env': 'POSTGRES_PASSWORD=secret\n',
    'initdb/notes.sql': "create table notes (text text); insert into notes values ('first');\n",
  })
  await user.type('docker compose up -d')
  t.equal(await rows('docker'), 'first')
  await user.type(`docker ${PSQL} -c "insert into notes values ('compose')" </dev/null`)
  await formCluster()

  t.match(await typeAll(commandsAfter('## Read the plan')), [/^\.\/pgdata +data .* stays in the folder/m])
  await typeAll(commandsAfter('## Move in'))
  t.equal(await rows('swarmctl'), 'first compose', 'the rows have moved in')
  t.equal(await site(), 'open')
  await user.type(`swarmctl ${PSQL} -c "insert into notes values ('cluster')" </dev/null`)
  if (IS_SOAK) await typeAll([...commandsAfter('## The daily commands'), ...commandsAfter('## Reach a port')])

  const edit = commandsAfter('## Change a file, and roll back')
  const answers = (await typeAll(edit)).filter((_, at) => edit[at]?.startsWith('curl '))
  t.strictSame(answers, ['closed', 'open'], 'the edit arrives, and is rolled back')

  const [, down = '', start = ''] = /To go back, run `(.+?)` and `(.+?)`/.exec(page) ?? []
  await typeAll([down, start])
  t.equal(await rows('docker'), 'first compose cluster', 'every row has come home')
  t.equal(await site(), 'closed')
  if (IS_SOAK) await typeAll([...commandsAfter('## Move in'), ...commandsAfter('## Stop it')])
}

function blockAfter(text: string): string {
  const at = page.indexOf(text)
  const [, block] = /^```\w+\n(.*?)^```/ms.exec(page.slice(at)) ?? []
  if (at < 0 || !block) throw new Error(`the guide has no block after "${text}"`)
  return block
}

function commandsAfter(text: string): readonly string[] {
  const lines = blockAfter(text).trimEnd().split('\n')
  const prompted = lines.filter((line) => line.startsWith('$ ')).map((line) => line.slice(2))
  return prompted.length > 0 ? prompted : lines
}

/** The line in a shell of root, with the server's address, and with a reader who ends what waits. */
function asTyped(line: string, server: LabHost): string {
  const shell = `exec </dev/null; sudo() { "$@"; }; curl() { command curl -sS --noproxy '*' "$@"; }`
  const command = line.replace(SHOWN_ADDRESS, server.address)
  const [, last] = ENDLESS.find(([pattern]) => pattern.test(line)) ?? []
  if (last === undefined) return `${shell}\n${command}`
  return `${shell}\nset -m; coproc { ${command} 2>&1; }; grep -m1 '${last}' <&$COPROC; kill -INT -- -$COPROC_PID`
}
