// `swarmctl context` manages the certificates of users. `swarmctl context export` makes a new key, whereas `docker context export` copies
// an existing context with its key. To keep users from confusing the two commands, swarmctl refuses to export under the name of a context
// that exists on this machine.

import { closeSync, existsSync, fsyncSync, openSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { LIMITS } from '../../api/limits.ts'
import {
  type AccessJson,
  type AccessRequestJson,
  type GrantedAccessJson,
  nameProblem,
} from '../../api/rbac/remote-access.ts'
import { rightsFromJson, rightsJson, type UserJson } from '../../api/rbac/user-json.ts'
import { createKey, createRequest } from '../../lib/crypto/x509.ts'
import { readTar } from '../../lib/encoding/read-tar.ts'
import { tryJson } from '../../lib/encoding/try-json.ts'
import { tarOf } from '../../lib/encoding/write-tar.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import { makeFolderDurably, syncFolder, syncOutput, writeFileDurably } from '../../lib/files/durable-file.ts'
import { readFileWithin, readStdinWithin } from '../../lib/files/read-file.ts'
import { suggestions } from '../../lib/text/suggest.ts'
import type { Command, Context } from '../command.ts'
import type { ApiClient } from '../docker/client.ts'
import { contextFile, contextTlsFolder, MANAGERS_KEY } from '../docker/docker-config.ts'
import { CliError } from '../line/cli-error.ts'
import { durationType, type Flags, formatFlag, listType, quietFlag, switchType } from '../line/flags.ts'
import { PROGRAM } from '../line/program.ts'
import { printListing, row } from '../output/listing.ts'
import { contextUse, listLocalContexts } from './context-use.ts'
import { accessText, rightsText, stacksText, warnOfUnreachableManagers } from './rbac-shared.ts'

const PATH = '/swarmd/access'

async function exportContext(context: Context, flags: Flags, [name = '', file]: readonly string[]): Promise<void> {
  if (existsSync(contextFile(context.config.directory, name))) {
    throw new CliError(
      `"${name}" is a context of this machine.\nTo copy it, with the certificate that it has: docker context export ${name}\nTo give somebody access, choose a name that says who: swarmctl context export NAME`,
    )
  }
  const path = file ?? `${name}.dockercontext`
  if (path === '-' && context.stdout.isTTY) {
    throw new CliError('cowardly refusing to export to a terminal, specify a file path')
  }
  const client = await context.client()
  // The file is created before the request, so that no access is granted if the file cannot be written.
  // A renewal ends the certificate in the earlier file, so it replaces that file.
  const written = flags.on('renew') && file === undefined ? `${path}.${process.pid}` : path
  const output = path === '-' ? undefined : create(written)
  try {
    const keyPem = createKey()
    const expiry = flags.duration('expiry')
    const [Address, ...OtherAddresses] = flags.list('address')
    if (Address === '') throw new CliError('invalid address "": expected tcp://HOST:PORT')
    const body: AccessRequestJson = {
      Name: name,
      Request: createRequest({ keyPem, subject: { commonName: name } }),
      ...(Address !== undefined && { Address, OtherAddresses }),
      ...(expiry !== undefined && { Expiry: expiry }),
      ...(flags.on('renew') && { Renew: true }),
    }
    const granted = await client.json<GrantedAccessJson>('POST', PATH, { body })
    const archive = contextArchive(name, granted, keyPem, context.clock.wallMs())
    if (output === undefined) {
      context.stdout.write(archive)
      syncOutput(context.stdout)
    } else {
      writeFileSync(output, archive)
      fsyncSync(output)
      renameSync(written, path)
      await syncFolder(dirname(path))
    }
    if (path !== '-') context.stderr.write(`Written file ${JSON.stringify(path)}\n`)
    context.stderr.write((await notes(client, granted)).map((note) => `${note}\n`).join(''))
  } catch (error) {
    if (output !== undefined) rmSync(written, { force: true })
    throw error
  } finally {
    if (output !== undefined) closeSync(output)
  }
}

async function notes(
  client: ApiClient,
  { Name, Addresses, Until, Rights, NewUser, Shortened }: GrantedAccessJson,
): Promise<readonly string[]> {
  const who = Rights.Role === 'admin' ? 'root on every node' : rightsText(Rights)
  const through = Addresses.join(', ')
  return [
    `Whoever has it is ${who} through ${through}, until ${Until.slice(0, 10)} or "swarmctl context revoke ${Name}".`,
    ...(Shortened ? [`It ends at ${Until.slice(0, 19)}Z, together with your own certificate.`] : []),
    ...(NewUser ? await newAdminNotes(client, Name) : []),
  ]
}

async function newAdminNotes(client: ApiClient, name: string): Promise<readonly string[]> {
  // An error is ignored: the context has already been written, and the list of users is needed only for a note.
  const users = await client.json<readonly UserJson[]>('GET', '/swarmd/users').catch(() => [])
  const others = users.map(({ Spec }) => Spec).filter(({ Name }) => Name !== name)
  const names = others.map(({ Name }) => Name)
  const [nearest] = suggestions(name, names)
  const meant = others.find(({ Name }) => Name === nearest)
  return [
    `There was no user "${name}", so it is a new ADMIN. For fewer rights: swarmctl user update --role ROLE --stack STACK ${name}`,
    ...(meant
      ? [
          `WARNING: did you mean "${meant.Name}", ${rightsText(rightsJson(rightsFromJson(meant)))}? Then run: swarmctl user rm ${name}`,
        ]
      : []),
  ]
}

function create(path: string): number {
  try {
    return openSync(path, 'wx', 0o600)
  } catch (error) {
    throw new CliError(`open ${path}: ${errorCode(error) === 'EEXIST' ? 'file exists' : errorMessage(error)}`)
  }
}

/** Returns an archive for `docker context import`. */
function contextArchive(name: string, granted: GrantedAccessJson, keyPem: string, wallMs: number): Buffer {
  const meta = {
    Name: name,
    Metadata: { Description: `swarmctl: until ${granted.Until.slice(0, 10)}`, [MANAGERS_KEY]: granted.Addresses },
    Endpoints: { docker: { Host: granted.Address, SkipTLSVerify: false } },
  }
  const files = [
    ['meta.json', JSON.stringify(meta)],
    ['tls/docker/ca.pem', granted.RootCertificates],
    ['tls/docker/cert.pem', granted.Certificate],
    ['tls/docker/key.pem', keyPem],
  ] as const
  return tarOf(
    files.map(([path, text]) => ({ name: path, data: Buffer.from(text) })),
    wallMs,
  )
}

async function list(context: Context, flags: Flags): Promise<void> {
  const client = await context.client()
  const accesses = await client.json<readonly AccessJson[]>('GET', PATH)
  const nowMs = context.clock.wallMs()
  if (accesses.length === 0 && !flags.on('quiet') && !flags.changed('format'))
    context.stderr.write(`The cluster has exported no context. Those of this machine: ${PROGRAM} context ls --local\n`)
  printListing(context, {
    format: flags.text('format'),
    quiet: flags.on('quiet'),
    // New columns go at the end, because scripts select columns by position.
    table: '{{.Name}}\t{{.Access}}\t{{.DockerEndpoint}}\t{{.Role}}\t{{.Stacks}}',
    headers: {
      Name: 'NAME',
      Access: 'ACCESS',
      DockerEndpoint: 'DOCKER ENDPOINT',
      Role: 'ROLE',
      Stacks: 'STACKS',
      Addresses: 'ADDRESSES',
      Until: 'UNTIL',
      State: 'STATE',
    },
    rows: accesses.map(({ Name, Address, Addresses, Rights, Until, State }) =>
      row('*swarm.Access', {
        ID: Name,
        Name,
        Access: accessText(State, Until, nowMs),
        DockerEndpoint: Address,
        Role: Rights.Role,
        Stacks: stacksText(Rights),
        Addresses: Addresses.join(','),
        Until,
        State,
      }),
    ),
  })
}

async function revoke(context: Context, _flags: Flags, names: readonly string[]): Promise<void> {
  const client = await context.client()
  for (const name of names) {
    await client.text('DELETE', `${PATH}/${encodeURIComponent(name)}`)
    context.stdout.write(`${name}\n`)
  }
  await warnOfUnreachableManagers(context)
}

const TLS_FILES = /^tls\/docker\/(ca|cert|key)\.pem$/

/** `swarmctl context import` stores an exported docker context, for machines without the docker CLI. */
async function importContext(context: Context, _flags: Flags, operands: readonly string[]): Promise<void> {
  const [name = '', source = ''] = operands
  const problem = nameProblem('context', name)
  if (problem !== undefined) throw new CliError(problem)
  const { directory } = context.config
  const metaFile = contextFile(directory, name)
  if (existsSync(metaFile)) throw new CliError(`context ${JSON.stringify(name)} already exists`)
  const files = await unpack(await readArchive(context, source))
  const meta = files.get('meta.json')
  if (!meta) throw new CliError('invalid context: no metadata found')
  const description = JSON.stringify({ ...parseMeta(meta), Name: name })
  for (const [path, data] of files) {
    const [, part] = TLS_FILES.exec(path) ?? []
    if (part) await writeWithFolder(join(contextTlsFolder(directory, name), `${part}.pem`), data, 0o700, 0o600)
  }
  // meta.json is written last, because docker and swarmctl use the context as soon as this file exists.
  await writeWithFolder(metaFile, Buffer.from(description), 0o755, 0o644)
  context.stdout.write(`${name}\n`)
  context.stderr.write(`Successfully imported context ${JSON.stringify(name)}\n`)
}

async function readArchive(context: Context, source: string): Promise<Buffer> {
  try {
    if (source === '-') return await readStdinWithin(context.stdin, LIMITS.textFileBytes)
    return readFileWithin(source, LIMITS.textFileBytes)
  } catch (error) {
    throw new CliError(
      errorCode(error) === 'ENOENT' ? `open ${source}: no such file or directory` : errorMessage(error),
    )
  }
}

async function unpack(archive: Uint8Array): Promise<ReadonlyMap<string, Buffer>> {
  try {
    const files = (await readTar(archive)).filter(({ isFile }) => isFile)
    return new Map(files.map(({ name, data }) => [name, data]))
  } catch (error) {
    throw new CliError(`invalid context: ${errorMessage(error)}`)
  }
}

function parseMeta(data: Buffer): object {
  const meta = tryJson(data.toString('utf8'))
  if (typeof meta === 'object' && meta !== null) return meta
  throw new CliError('invalid context: meta.json is not a JSON object')
}

async function writeWithFolder(path: string, data: Uint8Array, folderMode: number, fileMode: number): Promise<void> {
  await makeFolderDurably(dirname(path), folderMode)
  await writeFileDurably(path, data, fileMode)
}

const contextImportCommand: Command = {
  name: 'import',
  usage: 'CONTEXT FILE|-',
  summary: 'Import a context from a tar file, as docker does',
  examples: `  swarmctl context import prod alice.dockercontext
  swarmctl --context prod node ls`,
  flags: [],
  operands: { min: 2, max: 2 },
  run: importContext,
}

export const contextCommands: readonly Command[] = [
  {
    name: 'export',
    usage: '[OPTIONS] NAME [FILE|-]',
    summary: 'Write a context file that gives a user access; a new name becomes an admin',
    examples: `  swarmctl context export alice       # writes alice.dockercontext
  docker context import prod alice.dockercontext       # on the other machine
  docker --context prod node ls
  swarmctl context export --expiry 24h ci - >ci.dockercontext`,
    flags: [
      {
        name: 'address',
        type: listType,
        help: 'Where the API is reached, as tcp://HOST:PORT',
        shownDefault: 'all managers that serve it',
      },
      {
        name: 'expiry',
        type: durationType,
        help: 'How long the certificate is valid, at least 1m (m|h|d)',
        shownDefault: "as nodes' certificates",
      },
      { name: 'renew', type: switchType, help: 'Replace the certificate that NAME has, which ends at once' },
    ],
    operands: { min: 1, max: 2 },
    run: exportContext,
  },
  contextImportCommand,
  {
    name: 'ls',
    aliases: ['list'],
    usage: '[OPTIONS]',
    summary: 'List who has access to the cluster, or with --local the contexts of this machine',
    examples: '  swarmctl context ls\n  swarmctl context ls --local',
    flags: [
      formatFlag,
      { name: 'local', type: switchType, help: 'List the contexts that "context use" can select' },
      quietFlag('Only show names'),
    ],
    operands: { min: 0, max: 0 },
    run: async (context, flags) => (flags.on('local') ? listLocalContexts(context, flags) : await list(context, flags)),
  },
  {
    name: 'revoke',
    usage: 'NAME [NAME...]',
    summary: 'End the access of one or more contexts, open connections too',
    examples: '  swarmctl context revoke alice',
    flags: [],
    operands: { min: 1, max: undefined },
    run: revoke,
  },
  contextUse,
]
