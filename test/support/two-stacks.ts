// The objects of two stacks, `shop` and `blog`, with one of each kind. Every name and id contains its stack, and every value that some role
// must not read contains a canary, so that a search through an answer finds any leak.

import type { Cluster, Service, StoreObject } from '../../src/api/objects.ts'
import type { Rights } from '../../src/api/rbac/rights.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { aConfig, aNetwork, aSecret, aService, aTask, statusOf, UNSTORED } from './objects.ts'

/** for admins only */
export const CREDENTIAL = 'CANARYcredential'
/** for deployers too */
export const ENVIRONMENT = 'CANARYenvironment'
export const CONFIG_DATA = Buffer.from('CANARYconfig').toString('base64')
const SECRET_DATA = Buffer.from('CANARYsecret').toString('base64')

export function specOf(stack: string, environment = ENVIRONMENT): ServiceSpec {
  const Labels = { [STACK_LABEL]: stack }
  const File = { Name: 'file', UID: '0', GID: '0', Mode: 0o444 }
  return {
    Name: `${stack}_web`,
    Labels: {
      ...Labels,
      'io.swarmctl.http': `${stack}.example.com`,
      'io.swarmctl.http.request-header.X-Upstream': CREDENTIAL,
      'traefik.http.middlewares.in.basicauth.users': `ann:${CREDENTIAL}`,
      homepage: `https://ann:${CREDENTIAL}@example.com`,
    },
    TaskTemplate: {
      ContainerSpec: {
        Image: 'busybox',
        Labels: { ...Labels, 'api-token': CREDENTIAL },
        Env: [`DB=${environment}`],
        Mounts: [
          { Type: 'volume', Source: `${stack}_data`, Target: '/data', VolumeOptions: { Labels } },
          {
            Type: 'volume',
            Source: `${stack}_share`,
            Target: '/share',
            VolumeOptions: {
              Labels,
              DriverConfig: { Options: { type: 'cifs', device: '//nas/share', o: `username=ann%${CREDENTIAL}` } },
            },
          },
        ],
        Secrets: [{ File, SecretID: `id${stack}secret`, SecretName: `${stack}_key` }],
        Configs: [{ File, ConfigID: `id${stack}config`, ConfigName: `${stack}_conf` }],
      },
      Networks: [{ Target: `id${stack}network` }],
      LogDriver: { Name: 'splunk', Options: { 'splunk-token': CREDENTIAL, 'max-size': '1m' } },
    },
    Mode: { Replicated: { Replicas: 1 } },
  }
}

export function stackObjects(stack: 'shop' | 'blog', nodeId: string): readonly StoreObject[] {
  const Labels = { [STACK_LABEL]: stack, password: CREDENTIAL }
  const spec = specOf(stack)
  const net = `10.0.${stack === 'shop' ? 1 : 2}`
  const networkId = `id${stack}network`
  const service: Service = aService(`id${stack}service`, {
    spec,
    previousSpec: specOf(stack, `old${ENVIRONMENT}`),
    httpRole: 'backend',
    endpoint: { spec: {}, ports: [], virtualIps: [{ networkId, address: `${net}.2/24` }] },
    updateStatus: { State: 'paused', Message: `update paused: the task blog_web.1 has ${ENVIRONMENT}` },
    registryAuth: CREDENTIAL,
    previousRegistryAuth: CREDENTIAL,
    problem: {
      source: 'allocator',
      code: 'PORT_CONFLICT',
      message: "port '80' is already in use by service 'blog_web' (idblogservice)",
      since: '2026-01-01T00:00:00.000000000Z',
    },
  })
  const ofService = { spec: spec.TaskTemplate!, serviceName: spec.Name!, serviceLabels: spec.Labels!, nodeId }
  return [
    aNetwork(networkId, {
      spec: {
        Name: `${stack}_default`,
        Labels,
        DriverConfiguration: { Name: 'overlay', Options: { key: CREDENTIAL } },
      },
      allocated: {
        vni: stack === 'shop' ? 5001 : 5002,
        subnets: [{ subnet: `${net}.0/24`, gateway: `${net}.1`, ipRange: '' }],
      },
    }),
    aSecret(`id${stack}secret`, { spec: { Name: `${stack}_key`, Labels, Data: SECRET_DATA } }),
    aConfig(`id${stack}config`, { spec: { Name: `${stack}_conf`, Labels, Data: CONFIG_DATA } }),
    service,
    aTask(`id${stack}task`, service.id, {
      ...ofService,
      status: statusOf('running', { container: { ContainerID: `id${stack}container` } }),
      attachments: [{ networkId, addresses: [`${net}.3/24`], aliases: [] }],
      logDriver: { Name: 'splunk', Options: { 'splunk-token': CREDENTIAL } },
    }),
    aTask(`id${stack}failed`, service.id, {
      ...ofService,
      desiredState: 'shutdown',
      status: statusOf('rejected', { error: `mount: username=ann%${CREDENTIAL}: cannot reach ${ENVIRONMENT}` }),
    }),
    {
      kind: 'volume',
      id: `id${stack}volume`,
      meta: UNSTORED,
      spec: { Name: `${stack}_data`, Labels },
      nodeId,
      storage: 'plain',
      presence: 'present',
      stamp: '',
      slots: [{ service: spec.Name!, serviceId: service.id, slot: 1, stack }],
      usedAt: '',
      sizeBytes: 1,
      copies: [],
      leftBehind: [],
      copyRequests: [],
      problem: { action: 'copy', nodeId: '', message: `the copy hook in web ended with 1: ${CREDENTIAL}`, at: '' },
    },
    {
      kind: 'certificate',
      id: `host:${stack}.example.com`,
      meta: UNSTORED,
      keyPem: CREDENTIAL,
      certPem: 'certificate',
      issuer: '',
      expiresMs: 0,
      renewMs: 0,
      order: { directory: '', url: '', keyPem: CREDENTIAL },
      failure: { message: `the DNS hook failed: ${CREDENTIAL}`, count: 1, retryMs: 0, settings: '' },
    },
  ]
}

export function withCredentials(cluster: Cluster): Cluster {
  const Labels = {
    'io.swarmctl.backup.to': `/mnt/${CREDENTIAL}`,
    'io.swarmctl.http.acme.dns-hook': `/opt/${CREDENTIAL}`,
    'io.swarmctl.task-docker-socket': 'swarmd',
  }
  return {
    ...cluster,
    spec: {
      ...cluster.spec,
      Labels,
      CAConfig: { ExternalCAs: [{ Protocol: 'cfssl', URL: `https://ca/${CREDENTIAL}` }] },
      TaskDefaults: { LogDriver: { Name: 'splunk', Options: { 'splunk-token': CREDENTIAL } } },
    },
    rootCa: { ...cluster.rootCa, joinTokens: { worker: CREDENTIAL, manager: CREDENTIAL } },
    unlockKey: CREDENTIAL,
  }
}

/** What a text contains although a caller with these rights must not read it. */
export function leaksIn(text: string, { role, stacks }: Rights): readonly string[] {
  const forbidden = [
    ...(role === 'admin' ? [] : [CREDENTIAL, SECRET_DATA, 'PRIVATE KEY']),
    ...(role === 'viewer' || role === 'operator' ? [ENVIRONMENT, CONFIG_DATA] : []),
    ...(stacks && !stacks.includes('blog') ? ['blog'] : []),
  ]
  return forbidden.filter((word) => text.includes(word))
}
