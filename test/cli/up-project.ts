// A Compose project in a folder, and swarmd's API with a real store to deploy it to.

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type t from 'tap'
import { deployedProject } from '../../src/cli/commands/up/deployed-project.ts'
import { loadProject } from '../../src/cli/commands/up/load-project.ts'
import { mountsText } from '../../src/cli/commands/up/mounts-text.ts'
import { ask } from '../support/api-client.ts'
import { serveApi } from '../support/served-api.ts'
import { swarmctl } from './compose-run.ts'

export type Files = Readonly<Record<string, string>>

/** A project in the folder `My.Shop`, which becomes the working directory. A name that ends in a slash is a folder. */
export async function project(test: Pick<typeof t, 'teardown'>, files: Files) {
  const before = process.cwd()
  const { folder, socket, cluster } = await serveApi(test)
  test.teardown(() => process.chdir(before))
  await ask(socket, 'POST', '/swarm/init', {
    body: { ListenAddr: '127.0.0.1:2377', Spec: { Labels: { 'io.swarmctl.volumes': 'stay' } } },
  })
  await ask(socket, 'POST', '/networks/create', { body: { Name: 'ingress', Driver: 'overlay', Ingress: true } })
  const root = join(folder, 'My.Shop')
  const write = (more: Files): void => {
    for (const [name, text] of Object.entries(more)) {
      mkdirSync(dirname(join(root, `${name}x`)), { recursive: true })
      if (!name.endsWith('/')) writeFileSync(join(root, name), text)
    }
  }
  write(files)
  process.chdir(root)
  const environment = { HOME: folder, DOCKER_HOST: `unix://${socket}` }
  const spec = (name: string) => cluster.store.byName('service', name)!.spec
  return {
    root,
    socket,
    write,
    spec,
    cluster,
    store: cluster.store,
    /** The table of mounts, without a plan: only a real node can take the folders that a plan would fill. */
    mounts: () => {
      const files = [{ name: 'compose.yaml', text: readFileSync('compose.yaml', 'utf8') }]
      const settings = { directory: root, environment, envFiles: [], isProject: true }
      const deployed = deployedProject(
        'myshop',
        cluster.store.list('service').map((service) => service.spec),
        [],
      )
      const { paths, warnings } = loadProject({ name: 'myshop', files, settings }, deployed)
      return {
        table: mountsText('myshop', paths, { fills: [], states: new Map(), volumes: [], contents: [], nodes: [] }),
        warnings,
      }
    },
    container: (name: string) => spec(name).TaskTemplate!.ContainerSpec!,
    names: () =>
      cluster.store
        .list('service')
        .map((service) => service.spec.Name ?? '')
        .sort(),
    run: (...words: readonly string[]) => swarmctl(words, environment),
    up: (...flags: readonly string[]) => swarmctl(['up', '-d', '--resolve-image', 'never', ...flags], environment),
  }
}
