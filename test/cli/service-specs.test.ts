// `service create` and `service update` send the same requests as the docker CLI. golden/ has the requests and errors of docker 28.2.2 for
// the command lines in service-cases.ts. test/soak/compatibility/cli-requests.test.ts records them again.

import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { withDefaultTag } from '../../src/api/validation/image-reference.ts'
import { createSpec } from '../../src/cli/commands/service/create-spec.ts'
import { createFlags, updateCommandFlags } from '../../src/cli/commands/service/flags.ts'
import { Resolved } from '../../src/cli/commands/service/resolve.ts'
import { updateSpec } from '../../src/cli/commands/service/update-spec.ts'
import { parseEnvFile } from '../../src/cli/commands/service/values.ts'
import { Flags } from '../../src/cli/line/flags.ts'
import { parse } from '../../src/cli/line/parse.ts'
import { DockerRecorder } from '../e2e/support/docker-recorder.ts'
import { swarmctl } from './compose-run.ts'
import { createCases, refusals, updateCases } from './service-cases.ts'
import { comparableSpec } from './spec-compare.ts'

interface Golden {
  readonly create: Readonly<Record<string, ServiceSpec>>
  readonly update: Readonly<Record<string, ServiceSpec>>
}

const folder = join(process.cwd(), 'test/cli/golden')
const read = <T>(name: string) => JSON.parse(readFileSync(join(folder, name), 'utf8')) as T
const golden = read<Golden>('service-requests.json')
const base = read<{ Spec: ServiceSpec }>('base-service.json').Spec
const environment = { FROM_SHELL: 'shell value' }
const resolved = new Resolved({
  networks: new Map(['net1', 'net2'].map((name) => [name, `idof${name}`])),
  secrets: new Map(['s1', 's2'].map((name, i) => [name, `id${i}of${name}`])),
  configs: new Map(['c1', 'c2'].map((name, i) => [name, `id${i}of${name}`])),
})

for (const words of createCases) {
  t.test(`create ${words.join(' ')}`, async (t) => {
    const { flags, operands } = parse(words, createFlags, environment, { stopAtOperand: true })
    const variables = flags.list('env-file').flatMap((name) => parseEnvFile(name, readFileSync(name), environment))
    const spec = createSpec(flags, operands, resolved, variables)
    const container = spec.TaskTemplate?.ContainerSpec
    const sent = {
      ...spec,
      TaskTemplate: {
        ...spec.TaskTemplate,
        ContainerSpec: { ...container, Image: withDefaultTag(container?.Image ?? '') },
      },
    }
    t.equal(comparableSpec(sent), comparableSpec(golden.create[words.join(' ')]))
  })
}

for (const words of updateCases) {
  t.test(`update ${words.join(' ')}`, async (t) => {
    const { flags } = parse(words, updateCommandFlags, environment)
    t.equal(comparableSpec(updateSpec(base, flags, resolved)), comparableSpec(golden.update[words.join(' ')]))
  })
}

t.test('command lines that docker refuses give the same error', async (t) => {
  const said = read<Record<string, string>>('refusals.json')
  // the path of a socket must be short
  const folder = mkdtempSync(join(tmpdir(), 'cli-refusals-'))
  const socket = join(folder, 'docker.sock')
  const recorder = new DockerRecorder(read('base-service.json'))
  await recorder.listen(socket)
  t.teardown(async () => {
    await recorder.close()
    rmSync(folder, { recursive: true })
  })
  for (const words of refusals) {
    const { exitCode, stderr } = await swarmctl(words, { DOCKER_HOST: `unix://${socket}` })
    t.equal(`${exitCode} ${stderr.replaceAll('swarmctl', 'docker')}`, said[words.join(' ')], words.join(' '))
  }
  t.same(recorder.takeChanges(), [], 'nothing was changed')
})

t.test('an update keeps fields that swarmctl does not know', async (t) => {
  const spec = { ...base, Later: { a: 1 } } as ServiceSpec
  const flags = new Flags(new Map([['env-add', ['X=1']]]))
  t.match(updateSpec(spec, flags, resolved), { Later: { a: 1 } })
})

t.test('an empty entrypoint disables the image’s, on create and update', async (t) => {
  const flagsOf = (list: typeof createFlags, ...words: string[]) => parse(words, list, {}).flags
  const created = createSpec(flagsOf(createFlags, '--entrypoint', ''), ['x', 'echo'], resolved, [])
  const commandOf = (spec: ServiceSpec) => spec.TaskTemplate?.ContainerSpec?.Command
  t.same(commandOf(created), [''], 'as docker run sends it')
  const update = (spec: ServiceSpec) => updateSpec(spec, flagsOf(updateCommandFlags, '--entrypoint', ''), resolved)
  t.same(commandOf(update(createSpec(flagsOf(createFlags), ['x'], resolved, []))), [''])
  t.same(commandOf(update(created)), [''], 'again')
  t.same(commandOf(update(base)), [], 'the service’s own is taken back, as docker does')
})

// The words are those that docker 28.2.2 sends.
for (const [text, words] of [
  ['sh -c "echo \\$X"', ['sh', '-c', 'echo $X']],
  ['run a#b #c', ['run', 'a#b']],
  ['a $\'b\\n\' "c\\d"', ['a', '$b\\n', 'cd']],
  ['# nothing', []],
] as const) {
  t.test(`--entrypoint and --args split ${text} as docker does`, async (t) => {
    const created = createSpec(parse(['--entrypoint', text], createFlags, {}).flags, ['x'], resolved, [])
    const { flags } = parse(['--entrypoint', text, '--args', text], updateCommandFlags, {})
    const { Command, Args } = updateSpec(base, flags, resolved).TaskTemplate!.ContainerSpec!
    t.strictSame([created.TaskTemplate?.ContainerSpec?.Command, Command, Args], [words, words, words])
  })
}

t.test('an unfinished word is refused with docker’s text', async (t) => {
  t.throws(() => parse(['--entrypoint', 'a\\'], createFlags, {}), /EOF found after escape character/)
  t.throws(() => parse(['--entrypoint', 'a "b'], createFlags, {}), /EOF found when expecting closing quote/)
})

t.test('memory-swap and memory-swappiness are set on create and update', async (t) => {
  const flags = new Flags(
    new Map([
      ['memory-swap', ['-1']],
      ['memory-swappiness', ['60']],
    ]),
  )
  const wanted = { TaskTemplate: { Resources: { SwapBytes: -1, MemorySwappiness: 60 } } }
  t.match(createSpec(flags, ['busybox'], resolved, []), wanted)
  t.match(updateSpec(base, flags, resolved), wanted)
})
