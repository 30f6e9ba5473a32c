// Services that a deployer of `shop` must not get, each with the rule that refuses it. The numbers are those of the guard checklist,
// which collects the holes of other products.

import type { MountSpec, PortConfig } from '../../src/api/spec.ts'
import type { Rule } from '../../src/manager/rbac/rules/violation.ts'
import { type Extra, inStack } from './deployer-api.ts'

export type Case = readonly [number: number, what: string, rule: Rule, extra: Extra]

/** `shop` has these exceptions in all cases. */
export const EXCEPTIONS = {
  Networks: ['front'],
  Hosts: ['shop.example.com', 'news.example.com', '*.shop.example.com'],
  Ports: ['8080-8081'],
  Folders: ['/srv/shop', '/srv/media:ro'],
}

export const mount = (spec: MountSpec): Extra => ({ container: { Mounts: [{ Target: '/mnt', ...spec }] } })
export const bind = (Source: string, more: MountSpec = {}): Extra => mount({ Type: 'bind', Source, ...more })
export const volume = (Source: string, VolumeOptions: MountSpec['VolumeOptions'] = {}): Extra =>
  mount({ Type: 'volume', Source, VolumeOptions: { Labels: inStack('shop'), ...VolumeOptions } })
export const port = (spec: PortConfig): Extra => ({
  service: { EndpointSpec: { Ports: [{ TargetPort: 80, ...spec }] } },
})
export const network = (Target: string, ...Aliases: string[]): Extra => ({ task: { Networks: [{ Target, Aliases }] } })
export const route = (host: string, options: Record<string, string> = {}): Extra => ({
  labels: {
    'io.swarmctl.http': host,
    ...Object.fromEntries(Object.entries(options).map(([name, value]) => [`io.swarmctl.http.${name}`, value])),
  },
})
const option = (name: string, value: string): Extra => ({ labels: { [`io.swarmctl.container.${name}`]: value } })
const router = (rule: string, more: Record<string, string> = {}): Extra => ({
  labels: { 'traefik.http.routers.r.rule': rule, ...more },
})
const withOptions = (Options: Record<string, string>, Source = 'shop_data'): Extra =>
  volume(Source, { DriverConfig: { Options } })
const OWN_RULE = 'Host(`shop.example.com`)'

export const CASES: readonly Case[] = [
  [17, 'a bind mount', 'bind-mount', bind('/')],
  [17, 'a read-only bind mount', 'bind-mount', bind('/etc', { ReadOnly: true })],
  [17, 'a mount of an image', 'bind-mount', mount({ Type: 'image', Source: 'app:1' })],
  [17, 'a folder that is allowed read-only, for writing', 'bind-mount', bind('/srv/media')],
  [17, 'shared propagation', 'bind-mount', bind('/srv/shop', { BindOptions: { Propagation: 'rshared' } })],
  [
    17,
    'writable mounts below a read-only folder',
    'bind-mount',
    bind('/srv/media', { ReadOnly: true, BindOptions: { ReadOnlyNonRecursive: true } }),
  ],
  [18, 'a volume that binds', 'volume-driver', withOptions({ type: 'none', o: 'bind', device: '/' })],
  [18, 'an anonymous volume that binds', 'volume-driver', withOptions({ type: 'none', o: 'rbind', device: '/' }, '')],
  [18, 'a bind that calls itself NFS', 'volume-driver', withOptions({ type: 'nfs', o: 'bind', device: '/' })],
  [18, 'a block device', 'volume-driver', withOptions({ type: 'ext4', device: '/dev/sda1' })],
  [18, 'a volume plugin', 'volume-driver', volume('shop_data', { DriverConfig: { Name: 'local-persist' } })],
  [18, 'an NFS export', 'remote-volume', withOptions({ type: 'nfs', o: 'addr=192.0.2.1', device: ':/' })],
  [19, 'a way up from an allowed folder', 'bind-mount', bind('/srv/shop/../..')],
  [19, 'a path below an allowed folder, which may be a link', 'bind-mount', bind('/srv/shop/link')],
  [19, 'a folder that only begins like the allowed one', 'bind-mount', bind('/srv/shop2')],
  [20, 'a template in the source of a bind mount', 'bind-mount', bind('/srv/shop{{"/.."}}')],
  [20, 'a volume name from a template', 'foreign-volume', volume('{{"blog"}}_data')],
  [20, 'a template behind the own prefix', 'foreign-volume', volume('shop_{{.Service.Labels}}')],
  [
    20,
    'a template in a volume label',
    'label',
    volume('shop_data', { Labels: { 'io.swarmctl.kept-from': '{{"blog_data"}}' } }),
  ],
  [21, 'a capability', 'privileges', { container: { CapabilityAdd: ['CAP_CHOWN', 'sys_admin'] } }],
  [21, 'all capabilities', 'privileges', { container: { CapabilityAdd: ['ALL'] } }],
  [21, 'a sysctl', 'privileges', { container: { Sysctls: { 'net.ipv4.ip_forward': '1' } } }],
  [21, 'a real-time ulimit', 'privileges', { container: { Ulimits: [{ Name: 'rtprio', Soft: 99, Hard: 99 }] } }],
  [21, 'a low OOM score', 'privileges', { container: { OomScoreAdj: -1000 } }],
  [21, 'no seccomp', 'privileges', { container: { Privileges: { Seccomp: { Mode: 'unconfined' } } } }],
  [
    21,
    'its own seccomp profile',
    'privileges',
    { container: { Privileges: { Seccomp: { Mode: 'custom', Profile: btoa('{}') } } } },
  ],
  [21, 'no AppArmor', 'privileges', { container: { Privileges: { AppArmor: { Mode: 'disabled' } } } }],
  [21, 'an SELinux type', 'privileges', { container: { Privileges: { SELinuxContext: { Type: 'spc_t' } } } }],
  [21, 'a credential spec', 'privileges', { container: { Privileges: { CredentialSpec: { File: 'a.json' } } } }],
  [21, 'a tmpfs with devices', 'privileges', mount({ Type: 'tmpfs', TmpfsOptions: { Options: [['dev']] } })],
  [
    21,
    'a GPU',
    'device',
    {
      task: {
        Resources: { Reservations: { GenericResources: [{ DiscreteResourceSpec: { Kind: 'gpu', Value: 1 } }] } },
      },
    },
  ],
  [21, 'a device', 'privileges', option('devices', '/dev/sda')],
  [22, 'the PID namespace of the node', 'privileges', option('pid', 'host')],
  [22, 'the IPC namespace of the node', 'privileges', option('ipc', 'host')],
  [22, 'the network host', 'network', network('host')],
  [22, 'the network bridge', 'network', network('bridge')],
  [23, 'unmasked system paths', 'privileges', option('security-opt', 'systempaths=unconfined')],
  [24, 'the Docker socket, read-only', 'bind-mount', bind('/var/run/docker.sock', { ReadOnly: true })],
  [25, "another stack's volume as an external one", 'foreign-volume', mount({ Type: 'volume', Source: 'blog_data' })],
  [25, "another stack's volume under the own label", 'foreign-volume', volume('blog_data')],
  [
    25,
    'a volume that no record names',
    'foreign-volume',
    mount({ Type: 'volume', Source: 'portainer_data', ReadOnly: true }),
  ],
  [25, 'a new volume with a name outside the stack', 'name', volume('data')],
  [25, 'a volume for another stack', 'foreign-volume', volume('shop_data', { Labels: inStack('blog') })],
  [28, "containers with another stack's label", 'label', { container: { Labels: inStack('blog') } }],
  [28, 'containers that pose as another task', 'label', { container: { Labels: { 'com.docker.swarm.task.id': 'x' } } }],
  [28, 'containers with a label of swarmd', 'label', { container: { Labels: { 'io.swarmctl.ports': '[]' } } }],
  [29, "another service's alias on a shared network", 'alias', network('front', 'web')],
  [29, "another service's full name", 'alias', network('front', 'BLOG_web')],
  [29, 'a name of the Internet', 'alias', network('front', 'api.example.com')],
  [29, 'a host name on a shared network', 'alias', { ...network('front'), container: { Hostname: 'postgres' } }],
  [29, 'a host name from a template', 'alias', { ...network('front'), container: { Hostname: '{{"web"}}' } }],
  [
    29,
    'a static address on a shared network',
    'alias',
    { ...network('front'), labels: { 'io.swarmctl.network.front.ip': '10.0.0.200' } },
  ],
  [
    29,
    'options of an end point',
    'network-option',
    { task: { Networks: [{ Target: 'shop_default', DriverOpts: { a: 'b' } }] } },
  ],
  [35, 'a host without an exception', 'host', route('bank.example.com')],
  [35, 'the twin of an allowed host', 'host', route('a.shop.example.com', { www: 'true' })],
  [35, 'a host two levels below an allowed wildcard', 'host', route('a.b.shop.example.com')],
  [35, "a canary on another stack's route", 'host', route('news.example.com', { weight: '100' })],
  [35, "a longer path on another stack's host", 'host', route('news.example.com/login')],
  [35, "a host in Traefik's labels", 'host', router('Host(`bank.example.com`)')],
  [35, 'a router for all hosts', 'host', router(`${OWN_RULE} || PathPrefix(\`/\`)`)],
  [35, 'a rule that only Traefik understands', 'host', router('HostSNI(`*`)')],
  [
    35,
    "a router in the containers' labels",
    'host',
    { container: { Labels: { 'traefik.http.routers.r.rule': 'Host(`bank.example.com`)' } } },
  ],
  [35, 'a TCP router', 'route', { labels: { 'traefik.tcp.routers.r.rule': 'HostSNI(`*`)' } }],
  [
    35,
    "a middleware with another stack's name",
    'route',
    { labels: { 'traefik.http.middlewares.login.compress': 'true' } },
  ],
  [
    35,
    "forward auth by another stack's service",
    'route',
    route('shop.example.com', { 'forward-auth': 'http://blog_db:80/' }),
  ],
  [
    35,
    "forward auth by another stack's host",
    'route',
    route('shop.example.com', { 'forward-auth': 'https://news.example.com/admin' }),
  ],
  [
    35,
    'a middleware that asks another stack, for a router of another service',
    'route',
    { labels: { 'traefik.http.middlewares.m.forwardauth.address': 'http://blog_db/' } },
  ],
  [
    25,
    'an empty label that makes a volume kept data',
    'label',
    volume('shop_data', { Labels: { 'io.swarmctl.kept-from': '' } }),
  ],
  [38, 'an empty label, as the only change', 'label', { labels: { 'io.swarmctl.future': '' } }],
  [37, 'an ACME server of its own', 'label', route('shop.example.com', { acme: 'https://acme.example.com/directory' })],
  [38, 'privileged, although the cluster allows it', 'privileges', option('privileged', 'true')],
  [38, 'another runtime', 'privileges', option('runtime', 'other')],
  [38, 'a label that a later version may know', 'label', { labels: { 'io.swarmctl.future': 'x' } }],
  [38, "a dependency on another stack's service", 'label', { labels: { 'io.swarmctl.depends-on': 'blog_db:healthy' } }],
  [39, 'the Docker socket', 'bind-mount', bind('/run/docker.sock')],
  [40, 'an image that is never pulled', 'label', { labels: { 'io.swarmctl.pull-policy': 'never' } }],
  [40, 'an image by its id', 'image', { container: { Image: `sha256:${'a'.repeat(64)}` } }],
  [44, 'a copy hook', 'label', volume('shop_data', { Labels: { 'io.swarmctl.copy-hook': 'id' } })],
  [45, 'the port 22', 'port', port({ PublishedPort: 22 })],
  [45, 'the port 443 in host mode', 'port', port({ PublishedPort: 443, PublishMode: 'host' })],
  [45, 'an allowed number with another protocol', 'port', port({ PublishedPort: 8080, Protocol: 'udp' })],
  [45, 'a port that the cluster chooses', 'port', port({})],
  [45, "another stack's port", 'port', port({ PublishedPort: 8081 })],
  [45, "another stack's port in host mode", 'port', port({ PublishedPort: 8081, PublishMode: 'host' })],
  [45, 'a log driver that connects from the node', 'log-driver', { task: { LogDriver: { Name: 'syslog' } } }],
  [
    45,
    'an unknown log option',
    'log-driver',
    { task: { LogDriver: { Name: 'json-file', Options: { path: '/etc/passwd' } } } },
  ],
]
