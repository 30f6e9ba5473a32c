// `swarmctl swarm import` moves a cluster from Docker's Swarm mode to swarmd, and back.

import type { TaskJson } from '../../../../api/responses/docker-json.ts'
import { errorMessage } from '../../../../lib/errors.ts'
import { writeFileDurably } from '../../../../lib/files/durable-file.ts'
import { ValueError } from '../../../../lib/go-text/strconv.ts'
import { countText } from '../../../../lib/text/count-text.ts'
import type { Command, Context } from '../../../command.ts'
import { CliError } from '../../../line/cli-error.ts'
import {
  type Flags,
  noWaitFlag,
  parsed,
  positiveDurationType,
  quietFlag,
  switchType,
  textType,
} from '../../../line/flags.ts'
import { applyImport } from './apply.ts'
import { findPlaces } from './find-places.ts'
import { only, onlyFlag } from './only.ts'
import { readSecrets } from './read-secrets.ts'
import { ownVolumes, plainContainerNotes, readSwarm, volumeRecords } from './read-swarm.ts'
import { passphraseFileFlag, readPassphrase, sealSecrets } from './sealed-secrets.ts'
import { writeSwarmFile } from './swarm-file.ts'

/** Flags that apply only to reading a Swarm, and are refused with --apply. The next list has the flags that need --apply. */
const FOR_READING = ['output', 'image', 'no-secrets', 'skip-unread-secrets'] as const
const FOR_APPLYING = ['secret', 'yes', 'detach', 'quiet', 'timeout', 'with-registry-auth'] as const

async function run(context: Context, flags: Flags): Promise<void> {
  const file = flags.maybe('apply')
  const wrong = (file === undefined ? FOR_APPLYING : FOR_READING).find((name) => flags.changed(name))
  if (wrong !== undefined) {
    throw new CliError(`--${wrong} ${file === undefined ? 'is for --apply' : 'has no meaning beside --apply'}`)
  }
  if (file !== undefined) return await applyImport(context, flags, file)
  await readImport(context, flags)
}

async function readImport(context: Context, flags: Flags): Promise<void> {
  const client = await context.engine()
  const note = (text: string) => void context.stderr.write(`${text}\n`)
  const { file: whole, secretIds, services, nodes, node, notes } = await readSwarm(client)
  const file = only(whole, flags.list('only'))
  const hasSecrets = [...file.secrets.values()].some(({ Driver }) => !Driver) && !flags.on('no-secrets')
  const passphrase = hasSecrets ? await readPassphrase(context, flags, true) : ''
  const { places, notes: ofData } = findPlaces({
    services: services.filter(({ Spec }) => file.services.has(Spec.Name ?? '')),
    tasks: await client.json<readonly TaskJson[]>('GET', '/tasks'),
    nodes,
    records: await volumeRecords(client),
    ownVolumes: await ownVolumes(client),
  })
  const ofContainers = await plainContainerNotes(client, file.networks, nodes, node)
  for (const text of [...notes, ...ofData, ...ofContainers]) note(`Note: ${text}`)
  let sealed = ''
  if (hasSecrets) {
    const image = flags.maybe('image')
    const { contents, unread } = await readSecrets(context, client, {
      secrets: file.secrets,
      ids: secretIds,
      node,
      image,
    })
    if (unread.size > 0 && !flags.on('skip-unread-secrets')) throw unreadSecrets(unread)
    for (const [name, reason] of unread) note(`Secret ${name} could not be read: ${reason}. --apply asks for it`)
    sealed = await sealSecrets(contents, passphrase)
  }
  const text = writeSwarmFile({ ...file, places, sealed })
  const output = flags.maybe('output')
  if (output === undefined) return void context.stdout.write(text)
  try {
    // The user may remove the old Swarm next, so the file must be synced to disk.
    await writeFileDurably(output, Buffer.from(text), 0o600)
  } catch (error) {
    throw new CliError(`cannot write the file: ${errorMessage(error)}`)
  }
  const { services: service, networks: network, secrets: secret, configs: config, nodes: hosts } = file
  const counts = Object.entries({ service, network, secret, config, node: hosts })
  note(`${output}: ${counts.map(([noun, { size }]) => countText(size, noun)).join(', ')}`)
}

/** The contents of secrets are lost with the old Swarm, so the command must fail if the file lacks any. */
function unreadSecrets(unread: ReadonlyMap<string, string>): CliError {
  const lines = [...unread].map(([name, reason]) => `Secret ${name} could not be read: ${reason}\n`).join('')
  return new CliError(
    `${lines}No file was written. If you have the contents elsewhere, use --skip-unread-secrets, and give them to --apply as --secret NAME=FILE`,
  )
}

export const importCommand: Command = {
  name: 'import',
  usage: '[OPTIONS]',
  summary: 'Export a Docker Swarm to a file, or import that file here',
  examples: `  swarmctl swarm import --output swarm.yml   # from Docker's own Swarm
  swarmctl swarm import --apply swarm.yml    # into this cluster
  swarmctl swarm import --apply swarm.yml --only stack=shop`,
  flags: [
    { name: 'apply', type: textType, help: 'Show the plan for this exported file, then create its objects' },
    noWaitFlag('the services to converge'),
    {
      name: 'image',
      type: textType,
      help: 'Image for the short task that reads secrets, with the program "cat" in it',
    },
    { name: 'no-secrets', type: switchType, help: 'Leave out the contents of secrets' },
    onlyFlag,
    { name: 'output', short: 'o', type: textType, help: 'Write to this file instead of the standard output' },
    passphraseFileFlag,
    quietFlag('Suppress progress output'),
    {
      name: 'secret',
      type: parsed('list', (text) => {
        if (!/^[^=]+=./.test(text)) throw new ValueError('must be NAME=FILE')
      }),
      help: 'Contents of a secret that the file lacks ("NAME=FILE")',
    },
    { name: 'skip-unread-secrets', type: switchType, help: 'Write the file even if a secret cannot be read' },
    {
      name: 'timeout',
      type: positiveDurationType,
      help: 'Give up waiting after this time; the services go on (0 = wait as long as it takes)',
      shownDefault: '0s',
    },
    { name: 'with-registry-auth', type: switchType, help: 'Send registry authentication details to Swarm agents' },
    { name: 'yes', short: 'y', type: switchType, help: 'Do not ask before changes are made' },
  ],
  operands: { min: 0, max: 0 },
  run,
}
