// The settings that decide where data stays and how it is copied.

import { durationMs } from '../../lib/go-text/units.ts'
import { durationFrom, flag, formatOf, numberFrom, oneOf, textThat } from './formats.ts'
import { rowMaker } from './setting.ts'

export const MAX_COPIES = 8
const MAX_HOOK_LENGTH = 4096

const row = rowMaker(['volume'])

export const VOLUME = {
  volumes: row({
    label: 'io.swarmctl.volumes',
    scopes: ['cluster', 'service'],
    help: 'whether a slot returns to the node that has its volumes',
    format: oneOf('stay', 'anywhere'),
    unset: 'stay',
    role: 'deployer',
  }),
  binds: row({
    label: 'io.swarmctl.binds',
    scopes: ['cluster', 'service'],
    help: 'whether a slot returns to the node that has its bind mounts',
    format: oneOf('stay', 'anywhere'),
    unset: 'it waits for a folder with contents that no other node has',
    role: 'deployer',
  }),
  copies: row({
    label: 'io.swarmctl.copies',
    help: 'how many copies other nodes keep that could run the service',
    format: numberFrom(0, MAX_COPIES, /^\d$/, ['0', '1', '2']),
    byDefault: '0',
    role: 'deployer',
  }),
  copyEvery: row({
    label: 'io.swarmctl.copy-every',
    help: 'the age at which a copy is refreshed',
    format: durationFrom('1s', '8760h', ['1m', '5m', '1h']),
    byDefault: '5m',
    role: 'deployer',
  }),
  copyMaxPause: row({
    label: 'io.swarmctl.copy-max-pause',
    help: 'a copy that needs a longer pause fails, and the containers continue',
    format: durationFrom('100ms', '1h', ['1s', '10s', '1m']),
    byDefault: '10s',
    role: 'deployer',
  }),
  copyMaxAge: row({
    label: 'io.swarmctl.copy-max-age',
    help: 'a copy that is older when its node is lost does not take over by itself',
    format: durationFrom('1s', '87600h', ['15m', '1h', '24h']),
    unset: '3 × copy-every, at least 15m',
    role: 'deployer',
  }),
  writers: row({
    label: 'io.swarmctl.writers',
    scopes: ['service', 'volume'],
    help: '1: two tasks never write to the volume at once; any: they may, without a warning, even database servers',
    format: oneOf('1', 'any'),
    unset: 'one database server; other programs may, with a warning',
    role: 'deployer',
  }),
  emptyReplicas: row({
    label: 'io.swarmctl.empty-replicas',
    scopes: ['service'],
    help: 'lets a single database server get more replicas, with or without a warning and a hint',
    format: oneOf('warn', 'allow'),
    unset: 'refused if the server cannot replicate; otherwise warn',
    role: 'deployer',
  }),
  fence: row({
    label: 'io.swarmctl.fence',
    help: 'whether a node that is cut off stops the task before a copy takes over',
    format: flag('true', 'false'),
    byDefault: 'false',
    role: 'deployer',
  }),
  copyHook: row({
    label: 'io.swarmctl.copy-hook',
    help: 'a shell command that runs in the task before each copy and backup, for at most 10 minutes; if it fails, the copy fails',
    format: textThat(
      `a command of at most ${MAX_HOOK_LENGTH} characters`,
      [],
      (text) => text.length <= MAX_HOOK_LENGTH,
    ),
    // The hook runs in whichever task uses the volume, which may be a privileged task of an admin.
    role: 'admin',
  }),
  wait: row({
    label: 'io.swarmctl.volumes.wait',
    scopes: ['cluster', 'service', 'volume'],
    help: 'how long a node is down before copies replace its volumes',
    format: formatOf('never, or a duration such as 30s or 5m', ['1m', '5m', 'never'], (text) =>
      text === 'never' ? Infinity : durationMs(text),
    ),
    byDefault: '5m',
    role: 'deployer',
  }),
}
