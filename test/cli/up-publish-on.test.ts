// The label that names the node of a project's ports outlives its service.

import t, { type Test } from 'tap'
import { openingWords } from '../../src/api/projects/limited-ports.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { PublishOnKeeper } from '../../src/manager/releases/publish-on-keeper.ts'
import { project } from './up-project.ts'

const LABEL = 'io.swarmctl.publish-on'
const file = (labels = '{}'): Record<string, string> => ({
  'compose.yaml': `services: {web: {image: web}, db: {image: db, ports: ["5432:5432"], deploy: {labels: ${labels}}}}`,
})

/** A project whose `db` has got the label by a command. */
async function limited(test: Test) {
  const made = await project(test, file())
  const { cluster, store, spec } = made
  const run = async (...words: readonly string[]): Promise<{ readonly stdout: string }> => {
    const { exitCode, stdout, stderr } = await made.run(...words)
    if (exitCode !== 0) throw new Error(stderr)
    const context = { nowMs: 0, random: new SeededRandom(1) }
    for (const changes of new PublishOnKeeper().reconcile(store, 'myshop', context).transactions) cluster.apply(changes)
    return { stdout }
  }
  const up = (): Promise<unknown> => run('up', '-d', '--resolve-image', 'never')
  await up()
  await run('service', 'update', '-d', '--label-add', `${LABEL}=n1`, 'myshop_db')
  const labelAfterUp = async (): Promise<string | undefined> => {
    await up()
    return spec('myshop_db').Labels?.[LABEL]
  }
  return { ...made, run, labelAfterUp }
}

t.test('`up` gives a removed service its label again', async (t) => {
  const { run, labelAfterUp } = await limited(t)
  await run('compose', 'down', 'db')
  t.equal(await labelAfterUp(), 'n1')
  await run('down')
  t.equal(await labelAfterUp(), 'n1')
})

t.test('the label of the file wins', async (t) => {
  const { run, write, labelAfterUp } = await limited(t)
  await run('compose', 'down', 'db')
  write(file(`{${LABEL}: n2}`))
  t.equal(await labelAfterUp(), 'n2')
})

t.test('a label that the user has removed leaves no record', async (t) => {
  const { run, store } = await limited(t)
  await run('service', 'update', '-d', '--label-rm', LABEL, 'myshop_db')
  t.equal(store.byName('stack', 'myshop'), undefined)
})

t.test('the label says nothing about the other ports of a later service with that name', async (t) => {
  const { run, write, labelAfterUp } = await limited(t)
  await run('down')
  write({ 'compose.yaml': 'services: {db: {image: db, ports: ["5432:5432", "80:80"]}}' })
  t.equal(await labelAfterUp(), '5432/tcp=n1')
  await run('down')
  write({ 'compose.yaml': 'services: {db: {image: db, ports: ["3306:3306"]}}' })
  t.equal(await labelAfterUp(), undefined)
})

t.test('a renamed service keeps its port on the node that a command has named', async (t) => {
  const { run, write, spec } = await limited(t)
  const labelAs = async (name: string): Promise<string | undefined> => {
    write({ 'compose.yaml': `services: {${name}: {image: db, ports: ["5432:5432", "80:80"]}}` })
    await run('up', '-d', '--resolve-image', 'never', '--prune')
    return spec(`myshop_${name}`).Labels?.[LABEL]
  }
  await run('down')
  t.equal(await labelAs('pg'), '5432/tcp=n1')
  await run('service', 'update', '-d', '--label-rm', LABEL, 'myshop_pg')
  await run('down')
  t.equal(await labelAs('pg'), undefined, 'the removed service does not bring the label back')
  await run('service', 'update', '-d', '--label-add', `${LABEL}=every-node`, 'myshop_pg')
  await run('down')
  t.equal(await labelAs('admin'), undefined, "another service's port is never widened")
})

t.test('a service that is renamed while it runs keeps its port on its node', async (t) => {
  const { run, write } = await limited(t)
  write({ 'compose.yaml': 'services: {pg: {image: db, ports: ["5432:5432"]}}' })
  t.match((await run('up', '--dry-run', '--resolve-image', 'never', '--prune')).stdout, /myshop_pg opens .* only on n1/)
})

t.test('a host that is no node, and a port that the service lacks, get a warning', async (t) => {
  const { run } = await project(t, file())
  await run('up', '-d', '--resolve-image', 'never')
  const said = async (value: string): Promise<string> =>
    (await run('service', 'update', '-d', '--label-add', `${LABEL}=${value}`, 'myshop_db')).stderr
  t.match(await said('every_node'), 'names every_node, which is no node')
  t.match(await said('80/tcp=every-node'), 'lists 80/tcp without effect: the service has the port 5432/tcp')
  t.notMatch(await said('5432/tcp=every-node'), LABEL)
})

t.test('the advice for one port leaves the others where they are', async (t) => {
  const Ports = [80, 5432, 9090].map((port) => ({ PublishedPort: port, TargetPort: port }))
  const spec = { Name: 'app', Labels: { [LABEL]: '80/tcp=n2,5432/tcp=n1' }, EndpointSpec: { Ports } }
  t.equal(openingWords(spec, Ports.slice(0, 1))[3], `${LABEL}=80/tcp=every-node,5432/tcp=n1`)
  t.equal(openingWords(spec, Ports)[3], `${LABEL}=every-node`)
})
