// The guides to deployments from Git, newer images and encrypted secrets, with their own commands and files, on one host.

import { existsSync, renameSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import { findServer } from '../../../lab/image-sources.ts'
import { projectRoot } from '../../../lab/layout.ts'
import { run } from '../../../lab/run.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { mustDocker, Registry, trustRegistry } from '../../e2e/support/registry.ts'
import { LAB_NAME } from '../../e2e/support/shared-lab.ts'
import { isShownOutput } from '../../support/tutorial.ts'
import { blocksOf, GuideReader, prepareHost } from '../support/guide-reader.ts'
import { setUpTimer } from './git-timer.ts'

const OPTIONS = { timeout: 1_200_000 }
const FAST = 'stop_grace_period: 1s, deploy: {update_config: {monitor: 1s}}'
const SOPS_FOLDER = join(projectRoot, '.build/tools/conda/go-sops/bin')
const QUIET = { code: 0, stdout: /^$/ }

const name = LAB_NAME
t.setTimeout(3_600_000)
const lab = await namedLab(t, name, { managers: 1, workers: 0, engineArgs: trustRegistry(name) })
const host = lab.host('n1')
const cluster = await Cluster.form(lab)
const registry = await Registry.start(lab, 'secret')
const image = await registry.publish(host, 'shop:2', 'first')
const env = registry.loggedIn()
await prepareHost(host)

const project = (more = '') => ({
  'compose.yaml': `services: {web: {image: "${image}", ${FAST}, volumes: ["./site:/site:ro"], ${more}}}`,
})

t.test('deploy from Git', OPTIONS, async (t) => {
  const { developer, root, repository, push, tick, reports, history, read } = await setUpTimer(t, host, env)
  const page = () => read('web', '/site/page')
  const otherManager = () => new GuideReader(host, env).start('swarmctl-deploy@shop')

  await t.test('systemd accepts the units', async (t) => {
    const units = 'ls /etc/systemd/system/swarmctl-* | sed s/@/@shop/'
    t.notMatch(await root.type(`systemd-analyze verify $(${units})`), 'swarmctl-')
  })

  await t.test('a push goes live once, with its commit in the history, also if two runs meet', async (t) => {
    await developer.type(`
      git init -q ../theme; (cd ../theme; echo blue >colour; git add .; git commit -qm blue)
      git submodule -q add ../theme site/theme`)
    const first = await push('open the shop', { ...project(), 'site/page': 'open' })
    const runs = await Promise.all([tick(), tick()])
    t.match(
      runs.toSorted((a, b) => a.stdout.length - b.stdout.length),
      [QUIET, { code: 0, stdout: 'is live' }],
    )
    t.equal(await read('web', '/site/theme/colour'), 'blue')

    await root.type('cd ../state/swarmctl-deploy/shop/checkout; echo edit >site/page; echo x: >compose.override.yaml')
    const second = await push('faster cart', { 'site/page': 'fast' })
    t.match(await tick(), { code: 0 }, 'edits in the checkout do not count')
    t.equal(await page(), 'fast')
    t.same(await history(), [`superseded deploy ${first} open the shop`, `live deploy ${second} faster cart`])
    t.same(reports(), [])
  })

  await t.test('a rollback by hand stays until the next commit', async (t) => {
    await root.type('swarmctl stack rollback shop')
    t.match([await tick(), await otherManager()], [QUIET, QUIET])
    t.equal(await page(), 'open')
    await push('again')
    await tick()
    t.equal(await page(), 'fast')
  })

  await t.test('a broken commit is rolled back, reported once and not tried again', async (t) => {
    const broken = await push('new search', { ...project('command: [/missing]'), 'site/page': 'search' })
    t.match(await tick(), { code: 1, stdout: 'has returned to release' })
    const after = await history()
    t.match(after.slice(-2), [`failed deploy ${broken}`, 'live take-back'])
    t.match([await tick(), await tick()], [{ code: 0 }, { code: 0 }])
    t.match(reports().join(''), new RegExp(`^shop: commit ${broken} has failed.*\n$`))
    t.match(await otherManager(), { code: 1 })
    t.equal(reports().length, 1, 'a run that knows only the history reports it too')
    t.same(await history(), after)
    t.equal(await page(), 'fast')
  })

  await t.test('a mistake in the files gets two attempts, and its report is repeated until it arrives', async (t) => {
    const wrong = await push('typo', project('replica: 2'))
    t.match(await tick(), { code: 0, stdout: 'replica' })
    await root.type('mv /etc/swarmctl-deploy/report{,.away}')
    t.match(await tick(), { code: 1, stdout: 'replica' })
    t.same(reports(), [])
    await root.type('mv /etc/swarmctl-deploy/report{.away,}')
    for (const later of [await tick(), await tick()]) t.notMatch(later.stdout, 'replica')
    t.match(reports().join(''), new RegExp(`^shop: commit ${wrong} has failed.*\n$`))
  })

  await t.test('a force-push deploys an older commit', async (t) => {
    await developer.type('git reset -q --hard "$(git rev-list --max-parents=0 HEAD)"; git push -qf origin main')
    t.match(await tick(), { code: 0 })
    t.equal(await page(), 'open')
  })

  await t.test('an outage is reported once, and costs no commit', async (t) => {
    await push('sale', { 'site/page': 'sale' })
    await host.stopSwarmd()
    t.match([await tick(), await tick(), await tick()], [{ code: 1 }, { code: 1 }, { code: 1 }])
    t.same(reports(), ['shop: the cluster does not answer\n'])
    await host.startSwarmd()
    await cluster.waitFor('a leader', () => cluster.swarmctl(host, 'stack', 'ls'), OPTIONS.timeout)
    t.match(await tick(), { code: 0 })
    t.equal(await page(), 'sale')

    renameSync(repository, `${repository}.away`)
    t.match([await tick(), await tick()], [{ code: 1 }, { code: 1 }])
    t.same(reports(), ['shop: the branch main cannot be fetched\n'])
    renameSync(`${repository}.away`, repository)
    t.match(await tick(), QUIET)
  })

  await t.test('the release of an interrupted run is awaited, and not repeated after a rollback', async (t) => {
    const slow = project()['compose.yaml'].replace('monitor: 1s', 'monitor: 1h')
    const commit = await push('slow', { 'compose.yaml': slow, 'site/page': 'slow' })
    await developer.type(`swarmctl up --detach --with-registry-auth -m '${commit} slow'`)
    t.match(await tick(), { code: 0, stdout: 'is still running' })
    await root.type('swarmctl stack rollback shop')
    t.match(await tick(), { code: 1, stdout: `${commit} has failed` })
    t.equal(await page(), 'sale')
  })
})

t.test('no first deployment goes live without the data of Compose, unless a setting allows it', OPTIONS, async (t) => {
  const { root, push, tick, reports } = await setUpTimer(t, host, env)
  const labels = ['project=shop', 'service=db', 'config-hash=1'].flatMap((one) => ['-l', `com.docker.compose.${one}`])
  root.write({ 'srv/data/rows': 'rows' })
  const folder = await root.type('realpath srv/data')
  await mustDocker(host, ['create', '--name', 'shop-db-1', ...labels, '-v', `${folder}:/data`, 'busybox'])
  t.teardown(() => mustDocker(host, ['rm', 'shop-db-1']))
  await push('open', { 'compose.yaml': `services: {db: {image: "${image}", ${FAST}, volumes: ["./data:/data"]}}` })
  for (let run = 0; run < 3; run++) t.match(await tick(), { code: 1 })
  const [report, ...more] = reports()
  t.match(report, new RegExp(`no first deployment .* ${folder} on n1.* DEPLOY_WITHOUT_COMPOSE_DATA=true`))
  t.same([more, await root.type('swarmctl service ls -q')], [[], ''])
  root.append(blocksOf('docs/guides/from-git.md')('## If Compose has run the project'))
  t.match(await tick(), { code: 0, stdout: 'is live' })
  t.match((await root.attempt('swarmctl status')).stdout, `Compose had in ${folder}`)
  await root.type(`swarmctl volume dismiss n1/${folder}`)
  t.notMatch((await root.attempt('swarmctl status')).stdout, 'Compose had in')
})

t.test('know of newer images', OPTIONS, async (t) => {
  const block = blocksOf('docs/guides/newer-images.md')
  const { developer, root, push, tick, reports, history, container, read } = await setUpTimer(t, host, env)
  const night = () => root.start('swarmctl-images@shop')
  const publish = (text: string) => registry.publish(host, 'shop:2', text)
  const steady = await registry.publish(host, 'db:17', 'steady')
  const commit = await push('open the shop', {
    'compose.yaml': `services: {web: {image: "${image}", ${FAST}}, db: {image: "${steady}", environment: ["MODE=\${MODE:-slow}"], ${FAST}}}`,
  })
  await tick()
  await root.type(block('## Apply them every night'))
  const [web, db] = [await container('web'), await container('db')]
  const [, list = '', shown = ''] = /^\$ (.*?)\n(.*)/s.exec(block('# Know of newer images')) ?? []

  await t.test('one command lists the service whose tag has moved, and changes nothing', async (t) => {
    t.match(await developer.type(list), 'nothing to do')
    await publish('second')
    const printed = await developer.type(list)
    const short = (text: string) =>
      text.replaceAll(registry.address, 'registry.example.com').replace(/:\w{4}…|:\w{64}/g, '')
    t.ok(isShownOutput(short(shown), short(printed)), 'the guide shows the output', { printed })
    t.notMatch(printed, 'shop_db')
    t.match(await developer.attempt(block('stack file, this')), {
      code: 2,
      stdout: /shop_web.*\n(?:.*\n)*?.*\.Image: /,
    })
    await registry.stop()
    t.match(await developer.type(list), /shop:2.*nothing to do/s, 'it warns of a registry that is down')
    await registry.serve()
    t.match(await tick(), QUIET)
    t.same([await container('web'), await history()], [web, [`live deploy ${commit} open the shop`]])
  })

  await t.test('the timer applies it, and restarts no other service', async (t) => {
    t.match(await night(), { code: 0 })
    t.same([await read('web', '/text'), await container('db')], ['second', db])
    t.match(await night(), { code: 0, stdout: 'is unchanged' })
    t.same((await history()).slice(1), [`live deploy newer images for ${commit}`])
    t.same(reports(), [])
  })

  await t.test('a registry that is down is reported once', async (t) => {
    await registry.stop()
    t.teardown(() => registry.serve())
    t.match([await night(), await night()], [{ code: 0 }, { code: 0 }])
    t.match(reports().join(''), /^shop: the search for newer images has warned.*\n$/)
  })

  await t.test('a rollback by hand stays until the next commit', async (t) => {
    await root.type('swarmctl stack rollback shop')
    await night()
    t.equal(await read('web', '/text'), 'first')
    t.match(reports(), ['wait for the next commit'])
    await push('go on')
    await tick()
    await night()
    t.equal(await read('web', '/text'), 'second')
  })

  await t.test('changed variables go live with the next commit, not at night', async (t) => {
    const variables = () => root.type('swarmctl service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Env}} shop_db')
    root.append(blocksOf('docs/guides/from-git.md')('and name the copy'))
    root.append('# /etc/swarmctl-deploy/shop.variables\nexport MODE=fast # a comment\n')
    await night()
    t.equal(await variables(), '[MODE=slow]')
    t.match(reports(), ['the settings have changed'])
    await push('again')
    await tick()
    t.equal(await variables(), '[MODE=fast]')
  })

  await t.test('a broken image is rolled back, reported once and not tried again', async (t) => {
    t.teardown(() => publish('first'))
    await mustDocker(host, ['create', '--name', 'broken', '--network', 'none', 'busybox', '/missing'])
    await mustDocker(host, ['commit', 'broken', image])
    await mustDocker(host, ['push', image], env)
    t.match(await night(), { code: 1, stdout: 'has returned to release' })
    const after = await history()
    t.match(await night(), { code: 0 })
    t.same([await read('web', '/text'), await history()], ['second', after])
    t.match(reports().join(''), /^shop: newer images have failed.*\n$/)
  })
})

t.test('keep secrets in the repository', OPTIONS, async (t) => {
  const block = blocksOf('docs/guides/encrypted-secrets.md')
  const PATH = [dirname(findServer('age')), SOPS_FOLDER, process.env.PATH].join(':')
  const { developer, root, push, tick, reports, container, read } = await setUpTimer(t, host, { ...env, PATH })
  const deploy = () => developer.type(block('Commit the folder'))
  const password = () => read('db', '/run/secrets/db_password')
  const passwords: string[] = []
  await developer.type(block('## Make a key'))
  await developer.type(block('## Encrypt and deploy'))
  developer.write({
    'compose.yaml': block('The script sets'),
    'compose.override.yaml': `services: {db: {image: busybox, pull_policy: never, command: [sleep, 1h], ${FAST}}}`,
  })

  await t.test('the service gets the password, which is in no argument or variable', async (t) => {
    t.match(await developer.attempt('swarmctl up'), { code: 1, stdout: 'needs-with-secrets/db_password' })
    await developer.type('with-secrets swarmctl up --dry-run')
    await deploy()
    passwords.push(await password())
    t.match(passwords, [/^[0-9a-f]{48}$/])
    const look = 'stat -c %a "$SECRETS"; stat -f -c %T "$SECRETS"; env; cat /proc/$PPID/environ /proc/$PPID/cmdline'
    t.match(await developer.type(`with-secrets sh -c '${look}'`), /^700\ntmpfs\n/)
    await developer.type('swarmctl compose logs')
  })

  await t.test('the timer waits for its key, and an unchanged secret restarts nothing', async (t) => {
    const before = await container('db')
    await root.type(block('## Make a key'))
    root.append(block('The timer needs one more line'))
    await push('add the password')
    t.match([await tick(), await tick()], Array(2).fill({ code: 1, stdout: 'db_password.age cannot be decrypted' }))
    t.match(reports().join(''), /^shop: swarmctl up could not run.*\n$/)

    await developer.type(
      `echo ${await root.type('age-keygen -y ~/.config/sops/age/keys.txt')} >>secrets/recipients.txt`,
    )
    await developer.type(block('## Add a colleague'))
    t.match(await developer.type('git status --short'), 'M secrets/db_password.age')
    await push('let the timer in')
    await root.type('mv ~/.config{,.away}')
    t.match(await tick(), { code: 1 })
    await root.type('mv ~/.config{.away,}')
    t.match(await tick(), { code: 0, stdout: 'is unchanged' })
    t.equal(await container('db'), before)
  })

  await t.test('a changed secret reaches the service', async (t) => {
    await developer.type(block('## Encrypt and deploy'))
    t.match(await developer.type('with-secrets swarmctl up --dry-run'), 'contents differ')
    await push('change the password')
    t.match(await tick(), { code: 0 })
    passwords.push(await password())
    t.equal(new Set(passwords).size, 2)
  })

  const skip = !existsSync(SOPS_FOLDER) && 'there is no SOPS: run "scripts/deps.sh --soak"'
  await t.test('SOPS takes the place of age', { skip }, async (t) => {
    const typed = 'pa$word "of" #two\nlines'
    passwords.push('pa$word')
    developer.write({ '../editor': 'stat -f -c %T "$1"; printf "db_password: %s\\n" "$TYPED" >"$1"' })
    const editor = { EDITOR: 'sh ../editor', TYPED: JSON.stringify(typed) }
    t.equal(await developer.type(block('## With SOPS'), editor), 'tmpfs')
    t.match(await developer.attempt('with-secrets true'), { code: 125, stdout: 'is both in' })
    await developer.type('rm secrets/*.age')
    await push('move to SOPS')
    t.match(await tick(), { code: 0 })
    t.equal(await password(), typed)
    const before = await container('db')
    await developer.type('sops rotate -i --add-age "$(age-keygen 2>/dev/null | age-keygen -y)" secrets.sops.yaml')
    t.match(await deploy(), 'is unchanged')
    t.equal(await container('db'), before)
    await developer.type(`sops set secrets.sops.yaml '["pin"]' 123`)
    t.match(await developer.attempt('with-secrets true'), { code: 125, stdout: /for: pin\. .*in quotes/ })
    await developer.type(`sops set secrets.sops.yaml '["pin"]' '"0123"'`)
    t.equal(await developer.type(`with-secrets sh -c 'cat "$SECRETS/pin"'`), '0123')
  })

  await t.test('no password is on the disk, in an output, or left in memory', async (t) => {
    await developer.attempt(`with-secrets sh -c 'kill $PPID'`)
    t.equal(await root.type('find /dev/shm /run/swarmctl-deploy-shop -mindepth 1'), '')
    await developer.type('git log -p; swarmctl stack inspect --specs shop; with-secrets swarmctl compose config')
    for (const one of passwords) {
      t.notMatch(developer.printed + root.printed, one)
      t.match(await run(['grep', '-rlF', one, developer.disk, root.disk]), { code: 1 })
    }
  })
})
