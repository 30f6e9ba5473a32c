// Which commands name the edits that a service lacks. soak/projects/compose-cp.test.ts has `kill -s`, which needs a container.

import t from 'tap'
import { ANN } from '../support/htpasswd.ts'
import { project } from './up-project.ts'

const FILES = {
  'compose.yaml': `services:
  app: {image: app, volumes: ['./app.conf:/app.conf:ro'], deploy: {replicas: 0}}
  site:
    image: site
    deploy: {replicas: 0, labels: {io.swarmctl.http: shop.test, io.swarmctl.http.basic-auth: users}}
secrets: {users: {file: users}}`,
  'app.conf': 'old',
  users: ANN,
}

for (const command of ['exec site true', 'restart site', 'start site'])
  t.test(`${command} names the edited secret of a route`, async (t) => {
    const { up, run, write } = await project(t, FILES)
    const said = async (): Promise<string> => (await run('compose', ...command.split(' '))).stderr
    t.match(await up(), { exitCode: 0 })
    t.notMatch(await said(), 'not arrived')
    write({ users: ANN.replace('ann', 'bob'), 'app.conf': 'new' })
    t.match(await said(), /have not arrived: secret myshop_users\nTo send them, run: .* site\n/)
    await up()
    t.notMatch(await said(), 'not arrived')
  })

t.test('start names an edited file', async (t) => {
  const { up, run, write } = await project(t, FILES)
  await up()
  await run('compose', 'stop')
  write({ 'app.conf': 'new' })
  t.match(await run('compose', 'start'), { exitCode: 0, stderr: /arrived: .\/app.conf\nTo send them and restart app,/ })
})
