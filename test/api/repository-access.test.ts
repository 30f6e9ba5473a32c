import t from 'tap'
import { backendOf, parseAccess, sftpLogin, shownAddress } from '../../src/api/backups/repository-access.ts'
import { errorMessage } from '../../src/lib/errors.ts'

const FOLDER = { address: '/mnt/backups', password: 'secret', environment: {} }
const KEY = '-----BEGIN OPENSSH PRIVATE KEY-----\nsecret\n-----END OPENSSH PRIVATE KEY-----\n'

t.test("restic's forms of an address are known", async (t) => {
  const addresses = ['local:/mnt/b', 's3:s3.example.com/b', 's3:https://h:9000/b/x', 'rest:https://h/', 'sftp:u@h:b']
  t.same(addresses.map(backendOf), ['folder', 's3', 's3', 'rest', 'sftp'])
  t.same(sftpLogin('sftp://u@[::1]:23//srv'), { user: 'u', host: '::1', port: '23' })
  t.equal(shownAddress('rest:https://user:se@cret@h/x'), 'rest:https://user:***@h/x')
})

t.test('a bad access is refused with its cause, and without its secrets', async (t) => {
  const cases: readonly (readonly [object, RegExp])[] = [
    ...[
      'backups',
      'rclone:x:y',
      's3:https://h',
      'sftp:-oProxyCommand=x:y',
      'sftp:u@h',
      'rest:h',
      'rest:http://u:secret/@h',
    ].map((address) => [{ address }, /address must be s3:/] as const),
    [{ address: 's3:h/b' }, /needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY/],
    [{ password: '' }, /password is missing/],
    [{ password: 'secret\nsecret' }, /must be one line/],
    [{ environment: { RESTIC_PASSWORD_COMMAND: 'secret' } }, /cannot have RESTIC_PASSWORD_COMMAND: it takes only AWS_/],
    [{ environment: { 'secret/1': '' } }, /cannot have one of these variables/],
    [{ sshKey: KEY }, /only an sftp: repository/],
    [{ address: 'sftp:h:b', sshKey: 'ssh-ed25519 secret' }, /private ssh key has the wrong format/],
  ]
  for (const [change, message] of cases) {
    const refusal = await Promise.resolve({ ...FOLDER, ...change })
      .then(parseAccess)
      .then(String, errorMessage)
    t.match(refusal, message)
    t.notMatch(refusal, /secret/)
  }
})

t.test('an untidy key gives the same access as a clean one', async (t) => {
  const sshKey = `\uFEFF${KEY.trim().replaceAll('\n', '\r\n')}`
  t.same(parseAccess({ ...FOLDER, address: 'sftp:h:b', sshKey, other: 1 }), {
    ...FOLDER,
    address: 'sftp:h:b',
    sshKey: KEY,
  })
})
