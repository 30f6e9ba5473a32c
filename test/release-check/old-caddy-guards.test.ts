// Debian's Caddy 2.6, the oldest that a user may set, with routes that need a later one.

import t from 'tap'
import { fromDebian } from '../../lab/image-sources.ts'
import { authServer, routed } from '../e2e/support/label-cases.ts'
import { enterOwnNetwork } from '../support/own-network.ts'
import { ask, realProxy } from '../support/real-proxy.ts'

enterOwnNetwork()
const { tasks, serve, isOld } = await realProxy(t, fromDebian('caddy'))

t.test(
  'it closes what it cannot guard, and serves the rest',
  { skip: !isOld && 'there is no Caddy 2.6' },
  async (t) => {
    await tasks.start('web')
    await tasks.start('auth', authServer)
    await serve({
      web: {
        ...routed('a', { 'errors.status': '404', 'errors.service': 'auth' }),
        'traefik.http.routers.c.rule': 'ClientIP(`::1`)',
      },
      auth: {
        ...routed('b', { 'forwardauth.address': 'http://auth:8080' }),
        'traefik.http.services.auth.loadbalancer.server.port': '8080',
      },
    })
    t.equal((await ask('https://a.test')).status, 200)
    t.equal((await ask('https://b.test', { headers: { cookie: 'session=good' } })).status, 503)
  },
)
