/**
 * Engines other than the machine's own, for lab hosts. The engine of a Debian release is unpacked by lab/unpack-release.sh into the user's
 * cache, which all copies of the project share. Any other engine comes from a folder.
 */
import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { join, resolve } from 'node:path'
import { projectRoot } from './layout.ts'
import { must, run } from './run.ts'

/** The daemon.json that gives an older engine the image store that Engine 29 has by default. */
export const CONTAINERD_STORE = { features: { 'containerd-snapshotter': true } } as const

/** The engine that `LAB_ENGINE` names for all hosts whose lab chooses none. It runs with `CONTAINERD_STORE`. */
export const labEngine = (): string | undefined => process.env.LAB_ENGINE || undefined

const FETCH_MS = 600_000
/** Where a folder may have `dockerd`: as Debian's packages unpack, as Docker's packages do, and as its static archive does. */
const DOCKERD_PATHS = ['usr/sbin/dockerd', 'usr/bin/dockerd', 'dockerd']

/**
 * Returns the folder of the engine for each host name in `engines`, whose values are Debian releases, or folders if they contain a slash.
 * @throws if a folder has no engine, or a release cannot be fetched
 */
export async function unpackedEngines(
  engines: Readonly<Record<string, string>>,
  log: (line: string) => void,
): Promise<ReadonlyMap<string, string>> {
  const roots = new Map<string, string>()
  for (const [host, engine] of Object.entries(engines)) {
    roots.set(host, engine.includes('/') ? engineFolder(engine) : await unpackedRelease(engine, log))
  }
  return roots
}

/** The mirror of Debian that this machine's apt uses. */
export async function debianMirror(): Promise<string> {
  return (await must(['bash', join(projectRoot, 'lab/debian-mirror.sh')])).trim()
}

function engineFolder(path: string): string {
  const root = resolve(path)
  if (/[:,]/.test(root)) throw new Error(`cannot mount the engine in ${root}: its path contains ":" or ","`)
  if (!DOCKERD_PATHS.some((file) => existsSync(join(root, file)))) {
    throw new Error(`there is no engine in ${root}: it has none of ${DOCKERD_PATHS.join(', ')}`)
  }
  return root
}

async function unpackedRelease(release: string, log: (line: string) => void): Promise<string> {
  if (!/^[a-z]+$/.test(release)) {
    throw new Error(`"${release}" is neither a Debian release (trixie, sid) nor a folder (./${release})`)
  }
  const root = join(process.env.XDG_CACHE_HOME || join(homedir(), '.cache'), 'swarmctl-lab/engines', release)
  if (existsSync(join(root, 'usr/sbin/dockerd'))) return root
  log(`fetching the engine of Debian ${release} into ${root} (nothing is installed)`)
  const script = join(projectRoot, 'lab/unpack-release.sh')
  // runc of a newer release needs its newer C library, which also works for this machine's programs. docker-init is in
  // tini or tini-static, depending on the release.
  const packages = ['docker.io', 'containerd', 'runc', 'libc6', 'tini?', 'tini-static?']
  const { code, stdout, stderr } = await run(['bash', script, release, root, 'usr/sbin/dockerd', ...packages], {
    timeoutMs: FETCH_MS,
  })
  if (code !== 0) throw new Error(`could not get the engine of Debian ${release}: ${stderr.trim()}`)
  log(stdout.trim().replaceAll('\n', ', '))
  return root
}
