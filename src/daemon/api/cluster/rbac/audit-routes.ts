// `GET /swarmd/audit` sends the audit log as JSON lines, oldest first. `POST` accepts records from a follower manager.

import { type AuditRecord, type IdentifiedRecord, lineOf, OUTCOMES } from '../../../../api/cluster/audit.ts'
import type { Audit } from '../../../../api/objects.ts'
import { list, object, text } from '../../../../api/validation/decode.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { inSlices, type Steps } from '../../../../lib/async/slices.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { sleep } from '../../../../lib/time/clock.ts'
import { type AuditQuery, matchesQuery } from '../../../../manager/audit/matches-query.ts'
import { compareRecords } from '../../../../manager/audit/surplus.ts'
import { proposeRecords } from '../../audit/recorder.ts'
import { type Call, decodeJson, flagParameter, parameter, sendEmpty, writeChunk } from '../../http/call.ts'
import { managerRoute, nodeRoute, type Route } from '../../http/router.ts'
import { type ManagerState, requireManager } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'

const LINES_PER_CHUNK = 200
const FOLLOW_MS = 200
/** A client that follows the log is disconnected when it is this many records behind. */
const MAX_BEHIND = 20_000

const recordsDecoder = list(object<Partial<IdentifiedRecord>>({ id: text, user: text, topic: text, json: text }))

/** `ownState` returns this node's state with a proposer that does not add an audit record to each transaction. */
export function auditRoutes(server: ServerContext, ownState: Call['state']): readonly Route[] {
  return [
    managerRoute(
      'GET',
      '/swarmd/audit',
      {
        action: 'administer',
        object: 'audit',
        purpose:
          'Sends the audit log, oldest first. Takes `since`, `until`, `user`, `stack`, `outcome`, `object`, `tail`, `follow`.',
        answer: 'lines of AuditLine',
      },
      (call, state) => send(server, call, state),
    ),
    // This is no `leaderRoute`, because a follower would then forward a client's request, and the leader would take the client's records
    // for the follower's own.
    nodeRoute(
      'POST',
      '/swarmd/audit',
      {
        action: 'administer',
        object: 'audit',
        recorded: false,
        purpose: 'Internal: a follower gives its audit records to the leader. Clients are refused.',
        body: 'IdentifiedRecord[]',
      },
      async (call) => {
        if (!call.forwarded) throw new CodedError('FORBIDDEN', 'only managers may add audit records')
        await proposeRecords(requireManager(ownState()), decodeJson(call, recordsDecoder).map(whole))
        sendEmpty(call, 204)
      },
    ),
  ]
}

function whole({ id = '', user = '', topic = '', json = '' }: Partial<IdentifiedRecord>): IdentifiedRecord {
  if (!/^[0-9a-z.]+$/.test(id) || !/^\{[ -~]+\}$/.test(json)) throw refusal('invalid audit record')
  return { id, user, topic, json }
}

async function send({ clock }: ServerContext, call: Call, { view, subscribe }: ManagerState): Promise<void> {
  const query = queryOf(call)
  const tail = tailOf(parameter(call, 'tail'))
  const follows = flagParameter(call, 'follow')
  const later: Audit[] = []
  const past = view.list('audit')
  const stop = subscribe((events) => {
    for (const event of events) if (follows && event.new?.kind === 'audit') later.push(event.new)
    if (later.length > MAX_BEHIND) call.response.destroy()
  })
  const write = async (records: readonly Audit[], most: number): Promise<void> => {
    const found = await inSlices(newest(records, query, most), clock)
    for (let at = 0; at < found.length; at += LINES_PER_CHUNK) {
      const some = found.slice(at, at + LINES_PER_CHUNK)
      await writeChunk(call, some.map((record) => lineOf(record, `"Index":${record.meta.version},`)).join(''))
    }
  }
  try {
    call.response.writeHead(200, { 'Content-Type': 'application/x-ndjson' }).flushHeaders()
    await write(past, tail)
    const isOpen = (): boolean => {
      const state = call.state()
      return !call.signal.aborted && state.kind === 'manager' && state.view === view && clock.wallMs() <= query.untilMs
    }
    while (follows && isOpen()) {
      await sleep(clock, FOLLOW_MS, call.signal)
      await write(later.splice(0), Number.POSITIVE_INFINITY)
    }
    call.response.end()
  } finally {
    stop()
  }
}

/** Returns the newest `most` records that match the query, oldest first. */
function* newest(records: readonly Audit[], query: AuditQuery, most: number): Steps<readonly Audit[]> {
  const found: Audit[] = []
  for (const record of records.toSorted(compareRecords).reverse()) {
    if (found.length >= most) break
    if (matchesQuery(query, JSON.parse(record.json) as AuditRecord)) found.push(record)
    yield
  }
  return found.reverse()
}

function queryOf(call: Call): AuditQuery {
  const all = (name: string): readonly string[] => call.query.getAll(name).filter((value) => value !== '')
  const outcomes = all('outcome')
  const unknown = outcomes.find((outcome) => !OUTCOMES.some((known) => known === outcome))
  if (unknown !== undefined)
    throw refusal(`invalid outcome ${JSON.stringify(unknown)}: must be done, refused or failed`)
  return {
    sinceMs: timeOf(call, 'since') ?? Number.NEGATIVE_INFINITY,
    untilMs: timeOf(call, 'until') ?? Number.POSITIVE_INFINITY,
    users: all('user'),
    stacks: all('stack'),
    outcomes,
    objects: all('object'),
  }
}

function timeOf(call: Call, name: string): number | undefined {
  const seconds = parameter(call, name)
  if (seconds === '') return undefined
  if (/^-?\d+(?:\.\d+)?$/.test(seconds)) return Math.round(Number(seconds) * 1000)
  throw refusal(`invalid ${name} ${JSON.stringify(seconds)}: must be seconds since 1970`)
}

function tailOf(text: string): number {
  if (text === '' || text === 'all') return Number.POSITIVE_INFINITY
  if (/^\d+$/.test(text)) return Number(text)
  throw refusal(`invalid tail ${JSON.stringify(text)}: must be a number of records, or all`)
}
