// The units of docs/guides/from-git.md under systemd, with an encrypted secret. soak/deployments/from-git.test.ts has their other cases.

import t from 'tap'
import { DebianLab } from '../../lab/debian-lab.ts'
import { must } from '../../lab/run.ts'
import { blocksOf } from '../soak/support/guide-reader.ts'
import { LIMIT_MS, type, until } from './shop-cluster.ts'

const PROJECT = `services:
  web: {image: 'hello:1', pull_policy: never, secrets: [db_password]}
secrets:
  db_password: {file: '\${SECRETS}/db_password'}
`

t.setTimeout(LIMIT_MS)
const [git, secrets] = [blocksOf('docs/guides/from-git.md'), blocksOf('docs/guides/encrypted-secrets.md')]
const lab = await DebianLab.up({ name: process.env.SWARMCTL_E2E_NAME ?? 'e2etimer', count: 1, images: 'base' })
t.teardown(() => lab.down())
const n1 = lab.machine('n1')
await must(lab.clientArgv(['swarmctl', 'cluster', 'create', 'prod', 'root@n1']), { timeoutMs: LIMIT_MS })

t.test('the timer deploys a commit, and its secret is in no file of the unit and not in the journal', async (t) => {
  await type(n1, `apt-get install -qq git age\n${git('## Set it up')}${secrets('## Make a key')}`)
  const commit = await type(
    n1,
    `git config --system url./srv/.insteadOf git@git.example.com:
    git init -q -b main /srv/shop.git; cd /srv/shop.git; cat >compose.yaml
    ${secrets('## Encrypt and deploy')}
    git add -A; git -c user.name=developer -c user.email=developer@example.com commit -qm open; git rev-parse --short=12 HEAD`,
    PROJECT,
  )
  const settings = git('Each project gets a file') + secrets('The timer needs one more line')
  await type(n1, `cat >/etc/swarmctl-deploy/shop.env\n${git('Start the timer')}`, settings)
  await until('the unit has run', () => type(n1, 'journalctl -u swarmctl-deploy@shop | grep -E "Finished|Failed"'))
  t.equal(await type(n1, 'swarmctl stack history --format "{{.State}} {{.Message}}" shop'), `live ${commit} open`)
  const password = await type(n1, 'swarmctl exec shop_web.1 -- cat /run/secrets/db_password')
  t.match(password, /^[\da-f]{48}$/)
  const places = '/var/lib/swarmctl-deploy /run/swarmctl-* /dev/shm /tmp /root'
  t.notMatch(await type(n1, `journalctl --no-pager; grep -rsaF ${password} ${places} || :`), password)
})
