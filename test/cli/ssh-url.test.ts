// ssh:// addresses are read like in docker 28.2; the cases are from its cli/connhelper/ssh. Names cannot inject options or shell code.

import { execFileSync } from 'node:child_process'
import fc from 'fast-check'
import t from 'tap'
import { sshArguments } from '../../src/cli/docker/ssh-arguments.ts'
import { parseSshUrl } from '../../src/cli/docker/ssh-url.ts'

fc.configureGlobal({ seed: Number(process.env.SEED ?? 1) })

const OPTIONS =
  'ConnectTimeout=30 ServerAliveInterval=10 ServerAliveCountMax=6 ClearAllForwardings=yes RemoteCommand=none'
const FLAGS = [...OPTIONS.split(' ').flatMap((option) => ['-o', option]), '-T', '--']
const command = (url: string) => sshArguments(parseSshUrl(url))
const DIAL = 'swarmctl system dial-stdio'

t.test('ssh gets the user, the port and the path of the socket', async (t) => {
  t.same(command('ssh://example.com'), [...FLAGS, 'example.com', DIAL])
  t.same(command('ssh://example.com//'), [...FLAGS, 'example.com', DIAL], 'slashes alone name no socket')
  t.same(command('ssh://[::1]:22'), ['-p', '22', ...FLAGS, '::1', DIAL])
  t.same(command('ssh://me%40corp@example.com:10022/run/x.sock'), [
    ...['-l', 'me@corp', '-p', '10022'],
    ...FLAGS,
    'example.com',
    "swarmctl '--host=unix:///run/x.sock' system dial-stdio",
  ])
})

t.test('a name is never an option and never shell code', async (t) => {
  t.same(command('ssh://-oProxyCommand=x'), [...FLAGS, "'-oProxyCommand=x'", DIAL], 'it stands behind --')
  t.same(command('ssh://-F@h').slice(0, 2), ['-l', '-F'], 'a value of -l')
  t.same(command('ssh://$(shutdown)me@example.com').slice(0, 2), ['-l', "'$(shutdown)me'"])
  t.same(command('ssh://$(shutdown)example.com').at(-2), "'$(shutdown)example.com'")
  t.equal(
    command("ssh://example.com/var/run/docker.sock '$(echo hello > /hello.txt)'").at(-1),
    `swarmctl "--host=unix:///var/run/docker.sock '\\$(echo hello > /hello.txt)'" system dial-stdio`,
  )
})

t.test('the remote shell reads any path as one word', async () => {
  const path = fc.string({ unit: fc.constantFrom(...`ab '"\\$\`(){}[]*?~#;&|<>=!`), minLength: 1, maxLength: 12 })
  fc.assert(
    fc.property(path, (name) => {
      const line = command(`ssh://h/${encodeURIComponent(name)}`).at(-1)
      const words = execFileSync('sh', ['-c', `set -f; swarmctl() { printf '%s\\n' "$@"; }; ${line}`]).toString()
      return words === `--host=unix:///${name}\nsystem\ndial-stdio\n`
    }),
    { numRuns: 40 },
  )
})

t.test('an invalid ssh address gives docker’s error', async (t) => {
  const refusals: readonly (readonly [string, string])[] = [
    ['ssh://me:passw0rd@example.com', 'plain-text password is not supported'],
    ['ssh://example.com?foo=bar&bar=baz', 'query parameters are not allowed: "foo=bar&bar=baz"'],
    ['ssh://example.com#bar', 'fragments are not allowed: "bar"'],
    ['ssh://', 'hostname is empty'],
    ['ssh:///no-hostname', 'hostname is empty'],
    ['ssh://example.com/var/run/docker.sock\n', 'net/url: invalid control character in URL'],
    ['ssh://a%0ab@example.com', 'control character in "a\\nb"'],
    ['ssh://example.com:x', 'hostname is empty'],
  ]
  for (const [url, why] of refusals) {
    const message = `Failed to initialize: ssh host connection is not valid: invalid SSH URL: ${why}`
    t.throws(() => parseSshUrl(url), { message }, url)
  }
})
