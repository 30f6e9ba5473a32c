// A deployer's swarmctl asks a real registry itself, and pins what the engine pins for an admin. The registry listens on the loopback of
// the lab's only host.

import { createHash } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { findServer } from '../../../lab/image-sources.ts'
import { type LabHost, swarmctlProgram } from '../../../lab/lab-host.ts'
import { must } from '../../../lab/run.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { makeImage, mustDocker } from '../../e2e/support/registry.ts'

const ADDRESS = '127.0.0.1:5000'
const DOCKER = 'application/vnd.docker.distribution.manifest'
const OCI = 'application/vnd.oci.image'

t.setTimeout(600_000)
const lab = await namedLab(t, 'e2edigest', { managers: 1, workers: 0 })
const [host] = lab.hosts as [LabHost]
const cluster = await Cluster.form(lab)
await cluster.swarmctl(host, 'user', 'create', 'ci', '--role', 'deployer', '--stack', 'shop')

const folder = join(host.paths.dir, 'registry')
mkdirSync(folder)
const write = (file: string, content: string | object): string => {
  writeFileSync(join(folder, file), typeof content === 'string' ? content : JSON.stringify(content))
  return join(folder, file)
}
const hash = await must(['perl', '-e', 'print crypt("secret", $ARGV[0])', `$2b$04$${'.'.repeat(22)}`])
const config = write('registry.yml', {
  version: 0.1,
  storage: { filesystem: { rootdirectory: join(folder, 'data') } },
  http: { addr: ADDRESS },
  auth: { htpasswd: { realm: 'lab', path: write('htpasswd', `ann:${hash}\n`) } },
})
write('config.json', { auths: { [ADDRESS]: { auth: btoa('ann:secret') } } })
await host.exec([
  'sh',
  '-c',
  'setsid "$0" serve "$1" </dev/null >/dev/null 2>&1 &',
  findServer('docker-registry'),
  config,
])

async function curl(path: string, ...args: readonly string[]): Promise<string> {
  const always = ['-fsS', '--noproxy', '*', '--retry', '8', '--retry-connrefused', '-u', 'ann:secret']
  const { code, stdout, stderr } = await host.exec(['curl', ...always, ...args, `http://${ADDRESS}/v2/${path}`])
  if (code !== 0) throw new Error(stderr)
  return stdout
}

async function push(text: string): Promise<void> {
  await makeImage(host, `${ADDRESS}/shop:latest`, text)
  await mustDocker(host, ['push', `${ADDRESS}/shop:latest`], { DOCKER_CONFIG: folder })
  await mustDocker(host, ['rmi', `${ADDRESS}/shop:latest`])
}

/** @returns its descriptor */
async function putManifest(tag: string, mediaType: string, fields: object): Promise<object> {
  const body = JSON.stringify({ ...fields, schemaVersion: 2, mediaType })
  await curl(`shop/manifests/${tag}`, '-X', 'PUT', '-H', `Content-Type: ${mediaType}`, '--data-binary', body)
  return { mediaType, size: body.length, digest: `sha256:${createHash('sha256').update(body).digest('hex')}` }
}

function deploy(as: readonly string[], tag: string, replicas: number, auth = ['--with-registry-auth']) {
  const file = write('stack.json', { services: { web: { image: `${ADDRESS}/shop:${tag}`, deploy: { replicas } } } })
  const words = [
    '-H',
    `unix://${host.paths.swarmdSocket}`,
    ...as,
    'stack',
    'deploy',
    '--detach',
    ...auth,
    '-c',
    file,
    'shop',
  ]
  return host.exec(['env', `DOCKER_CONFIG=${folder}`, process.execPath, swarmctlProgram, ...words])
}
const CI = ['--as', 'ci']
const pinned = (): Promise<string> => {
  const format = '{{.Spec.TaskTemplate.ContainerSpec.Image}} {{json .Spec.TaskTemplate.Placement}}'
  return cluster.swarmctl(host, 'service', 'inspect', '-f', format, 'shop_web')
}

await curl('')

t.test('a tag that was pushed again rolls out', async (t) => {
  t.setTimeout(300_000)
  for (const text of ['first', 'second']) {
    await push(text)
    t.match(await deploy(CI, 'latest', 1), { code: 0, stderr: /^$/ })
    const says = async () => (await host.swarmctl(['service', 'logs', 'shop_web'])).stdout.includes(`| ${text}`)
    await cluster.waitFor(`a task says "${text}"`, says, 120_000)
  }
})

t.test('each kind of manifest gives the digest and the platforms that the engine gives', async (t) => {
  t.setTimeout(300_000)
  const accept = `Accept: ${DOCKER}.v2+json, ${OCI}.manifest.v1+json`
  const { config } = JSON.parse(await curl('shop/manifests/latest', '-H', accept)) as { config: object }
  const withConfig = (mediaType: string) => ({ config: { ...config, mediaType }, layers: [] })
  const docker = await putManifest(
    'docker',
    `${DOCKER}.v2+json`,
    withConfig('application/vnd.docker.container.image.v1+json'),
  )
  const oci = await putManifest('oci', `${OCI}.manifest.v1+json`, withConfig(`${OCI}.config.v1+json`))
  const platforms = [
    { architecture: 'amd64', os: 'linux' },
    { architecture: 'arm', os: 'linux', variant: 'v7' },
    { architecture: 'unknown', os: 'unknown' },
  ]
  const listOf = (each: object) => ({ manifests: platforms.map((platform) => ({ ...each, platform })) })
  await putManifest('list', `${DOCKER}.list.v2+json`, listOf(docker))
  await putManifest('index', `${OCI}.index.v1+json`, listOf(oci))
  for (const tag of ['docker', 'oci', 'list', 'index']) {
    t.match(await deploy(CI, tag, 0), { code: 0, stderr: /^$/ })
    const own = await pinned()
    t.match(own, `:${tag}@sha256:`)
    await cluster.swarmctl(host, 'service', 'rm', 'shop_web')
    t.match(await deploy([], tag, 0), { code: 0, stderr: /^$/ })
    t.equal(own, await pinned(), own.trim())
  }
})

t.test('the warning has the words of the registry', async (t) => {
  t.match(await deploy(CI, 'latest', 0, []), { code: 0, stderr: /status 401: authentication required/ })
  t.match(await deploy(CI, 'none', 0), { code: 0, stderr: /status 404: manifest unknown[\s\S]*will not roll out/ })
})
