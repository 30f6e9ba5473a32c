// A forwarded answer that is too long for its client.

import assert from 'node:assert/strict'
import dnsPacket, { type Answer } from 'dns-packet'
import t from 'tap'
import { encodeForwarded, parseMessage, readResponse } from '../../src/overlay/dns/message.ts'

const questions = [{ name: 'www.test', type: 'A' as const }]
const records = (ttl: number): Answer[] => [
  { name: 'www.test', type: 'CNAME', ttl, data: 'cdn.test' },
  ...Array.from({ length: 60 }, (_, at): Answer => ({ name: 'cdn.test', type: 'A', ttl, data: `192.0.2.${at}` })),
]
const OPT = { name: '.', type: 'OPT', udpPayloadSize: 1232 } as Answer

t.test('it keeps the whole records that fit, with their remaining time to live, and room for EDNS', async (t) => {
  for (const [additionals, limitBytes, kept] of [
    [[], 512, 20],
    [[OPT], 512, 19],
    [[OPT], 1232, 49],
  ] as const) {
    const common = { id: 5, questions, additionals: [...additionals] }
    const message = dnsPacket.encode({ ...common, type: 'query' })
    const parsed = parseMessage(message)
    assert(parsed.kind === 'query')
    const { query } = parsed
    const response = readResponse(dnsPacket.encode({ ...common, type: 'response', answers: records(60) }), query, 5)!
    t.same(
      encodeForwarded(response, { query, message }, { ageSeconds: 10, limitBytes }),
      dnsPacket.encode({
        ...common,
        type: 'response',
        flags: dnsPacket.TRUNCATED_RESPONSE,
        answers: records(50).slice(0, kept),
      }),
    )
  }
})
