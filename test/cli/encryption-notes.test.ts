// What `swarm join` says about encryption.

import t from 'tap'
import { joinedText } from '../../src/cli/commands/encryption-notes.ts'

t.test('a node without WireGuard hears that the cluster encrypts only if it does', async (t) => {
  const Problem = 'no module'
  t.match(
    joinedText({ Stage: 'on', Problem }, '10.0.0.2'),
    /gets no tasks and opens no published port, because the cluster encrypts.*no module/,
  )
  t.match(joinedText({ Stage: 'handshakes', Problem }, '10.0.0.2'), /still sends in clear.*no module/)
  t.equal(joinedText({ Stage: 'off', Problem }, '10.0.0.2'), '')
})

t.test('a node with a public address hears that the encryption outlasts it', async (t) => {
  t.match(joinedText({ Problem: '' }, '203.0.113.2'), /keeps it after that node has left.*encryption=off/)
  t.equal(joinedText({ Problem: '' }, '10.0.0.2'), '')
})
