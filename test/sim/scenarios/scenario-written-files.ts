// A replica changes a mounted file of its project in the very moment in which its task is replaced.

import { packedTargetText } from '../../../src/api/stacks/project-files.ts'
import { createSecret, removeUnused } from '../../../src/manager/control/secrets-configs.ts'
import { removeService } from '../../../src/manager/control/services/services.ts'
import { type Stage, TIMEOUT_MS } from './scenario-stage.ts'

const KEPT = 'a replica keeps what it has written to its files'
const VOLUME = 'wiki.written.1'

export const WRITTEN_FILE_SCENARIOS = {
  async 'written file'(stage: Stage): Promise<void> {
    const { cluster, client, settings } = stage
    if (stage.hasNodeWithout('writtenFiles') || stage.view.list('node').length < 2) return
    await stage.ask({
      text: 'create pack',
      perform: (context) => createSecret(context, { Name: 'pack', Data: 'eA==' }),
    })
    const File = {
      Name: packedTargetText({ part: 1, parts: 1, isReadOnly: false, path: '/users' }),
      UID: '0',
      GID: '0',
    }
    const Secrets = [{ SecretID: stage.view.byName('secret', 'pack')!.id, SecretName: 'pack', File }]
    const plain = stage.spec('wiki', 'good', 1, { ContainerSpec: { Secrets } })
    const spec = { ...plain, Labels: { ...plain.Labels, 'io.swarmctl.written-files': '{}' } }
    const remove = async (): Promise<void> => {
      const { id } = stage.service('wiki')
      await stage.ask({ text: 'remove wiki', perform: (context) => removeService(context, id) })
      await cluster.until(() => stage.view.tasksOfService(id).length === 0, TIMEOUT_MS, 'the tasks of wiki are gone')
    }
    const replacements: Readonly<Record<string, (nodeId: string) => Promise<void>>> = {
      crash: () => stage.crash('wiki'),
      update: () => stage.force('wiki'),
      drain: (nodeId) => stage.changeNodes([stage.view.get('node', nodeId)!], { Availability: 'drain' }),
      down: () => remove().then(() => stage.create(spec)),
    }
    await stage.establish(spec)
    // The scenario has one replica, so the drawn number decides which of them meets the first write.
    const all = Object.entries(replacements)
    const first = settings.replicas % all.length
    const written: string[] = []
    for (const [what, replace] of [...all.slice(first), ...all.slice(0, first)]) {
      const { machine, task } = client.answering('wiki')[0]!
      machine.volumes.taskCopies.change(task, what)
      written.push(what)
      // A successor that has started without the first write stops at once, so clients may see a gap.
      await stage.withFault(machine, `has a write before the ${what}`, async () => {
        await replace(task.nodeId)
        await stage.expect(KEPT, `the only task after the ${what} has ${written.join(', ')}`, TIMEOUT_MS, () => {
          const [next, ...others] = client.answering('wiki')
          const has = next?.machine.volumes.contentsOf(VOLUME)?.map(({ id }) => id) ?? []
          return others.length === 0 && next?.task.id !== task.id && written.every((id) => has.includes(id))
        })
        await stage.changeNodes([stage.view.get('node', task.nodeId)!], { Availability: 'active' })
      })
    }
    await remove()
    await stage.ask({ text: 'remove pack', perform: (context) => removeUnused(context, 'secret', 'pack') })
  },
}
