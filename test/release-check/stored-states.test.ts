// A manager's disk and a backup of each release open with all their objects, and their services run. test/stored/README.md describes them.

import t, { type Test } from 'tap'
import { RELEASES } from '../support/released-build.ts'
import { storedFile } from '../support/stored-file.ts'
import { StoredHost } from './stored-host.ts'

/** Commands, and what they print. */
type Outputs = Readonly<Record<string, RegExp>>

interface Sample {
  readonly address: string
  /** the names that `KIND ls` lists */
  readonly names: Readonly<Record<string, string>>
  readonly outputs: Outputs
  /** of what no backup has */
  readonly diskOutputs: Outputs
  /** backups of the same cluster, and the names in which they differ from its disk */
  readonly backups: Readonly<Record<string, Sample['names']>>
}

const LONG = { timeout: 900_000 }
const PAUSED: Outputs = { 'service inspect -f {{.UpdateStatus.State}} web': /^paused/ }
const ROWS: Outputs = { 'exec db.1 -- cat /d/rows': /^second/ }
const WITH_BIG = {
  service: 'big_box shop_db shop_side shop_web uploads',
  stack: 'big shop',
}

const SAMPLES: Readonly<Record<(typeof RELEASES)[number], Sample>> = {
  c6368a69d: {
    address: '10.77.106.11',
    names: {
      service: 'db mail_mq mail_relay pg queue scaled shop_app uploads web wiki',
      secret: 'token',
      config: 'server',
      stack: 'mail shop',
    },
    outputs: { ...PAUSED, 'why mail_mq': /stopped/, 'service inspect mail_relay': /relay\.example\.test/ },
    diskOutputs: { ...ROWS, 'exec queue.1 -- cat /run/secrets/token': /^the kept token/ },
    backups: { 'c6368a69d.backup': {} },
  },
  ce13072: {
    address: '10.77.106.11',
    names: { service: 'db pg queue scaled shop_app uploads web', secret: 'token', config: 'server', stack: 'shop' },
    outputs: { ...PAUSED, 'why queue': /database/ },
    diskOutputs: {
      ...ROWS,
      'exec queue.1 -- cat /run/secrets/token': /^the kept token/,
    },
    backups: { 'ce13072.backup': {} },
  },
  '730416e': {
    address: '10.77.106.11',
    names: { service: 'db pg scaled shop_app uploads web', config: 'server', stack: 'shop' },
    outputs: {
      ...PAUSED,
      'service inspect -f {{.PreviousSpec.TaskTemplate.ContainerSpec}} scaled': /sleep 1000000/,
      'why pg': /database/,
    },
    diskOutputs: ROWS,
    backups: { '730416e.backup': {} },
  },
  f0481de: {
    address: '10.77.106.11',
    names: { service: 'db shop_app uploads web', stack: 'shop' },
    outputs: PAUSED,
    diskOutputs: ROWS,
    backups: { 'f0481de.backup': {} },
  },
  bf112e0: {
    address: '10.77.106.11',
    names: { service: 'db uploads web' },
    outputs: PAUSED,
    diskOutputs: ROWS,
    backups: { 'bf112e0.backup': {} },
  },
  '6c5a123': {
    address: '10.77.194.11',
    names: { service: 'shop_db shop_side shop_web uploads', stack: 'shop' },
    outputs: {
      'exec shop_web.1 -- cat /etc/app.conf /site/index.html': /^the kept file\s*page two/,
      'exec shop_web.1 -- stat -c %u:%g:%a /site/run.sh': /^1234:5678:750/,
    },
    diskOutputs: { 'exec shop_db.1 -- cat /data/rows': /^second/, 'volume ls': /\.replaced-20261231-073625 +n1 +kept/ },
    backups: { '6c5a123.backup': WITH_BIG, '6c5a123-old-client.backup': WITH_BIG },
  },
  '6ee9a00': {
    address: '10.77.29.11',
    names: { service: 'shop_db shop_report shop_web', secret: 'shop_word shop_word.2 shop_word.3', stack: 'shop' },
    outputs: {
      'exec shop_web.1 -- wget -qO- 127.0.0.1': /^release 3 secret-three/,
      'stack history shop': /(?=.*\bone\b)(?=.*\btwo\b)(?=.*\bthree\b)/s,
      'user ls': /\nci +deployer +shop .*\neve +viewer /,
      'notify ls': /\nops +webhook /,
      'audit --user eve': /eve/,
    },
    diskOutputs: { 'exec shop_db.1 -- cat /data/kept.txt': /^the kept data/, 'service logs gone': /the kept log/ },
    backups: { '6ee9a00.backup': {} },
  },
  '57b85b2': {
    address: '10.77.122.11',
    names: { service: 'db shop_a shop_b site swarmctl_proxy web', secret: 'kept_secret shop_s', config: 'kept_config' },
    outputs: {
      'exec web.2 -- cat /run/secrets/kept_secret /etc/kept.conf': /^the kept secret\s*the kept config/,
      'route ls': /shop\.test .* 2027-03-26/,
      'volume ls': /\nkeptdata +n1 .* n2 /,
    },
    diskOutputs: {},
    backups: { '57b85b2.backup': {} },
  },
  '0fdf19c': {
    address: '10.77.204.11',
    names: { service: 'glob job shop_a shop_b vol web', secret: 'old_secret shop_s', config: 'old_config' },
    outputs: {
      'exec web.1 -- cat /run/secrets/old_secret /etc/old.conf': /^the old secret\s*the old config/,
      'info --format {{.Swarm.Cluster.Spec.Labels}}': /io\.swarmctl\.volumes:stay/,
      'volume ls': /\nolddata +n1 +in use /,
      'network inspect enc': /10\.55\.0\.0\/24.*"encrypted"/s,
    },
    diskOutputs: {},
    backups: {},
  },
}

async function shows(t: Test, stored: StoredHost, names: Sample['names'], outputs: Outputs): Promise<void> {
  for (const [kind, wanted] of Object.entries(names)) {
    const listed = await stored.eventually(`${kind} ls --format {{.Name}}`)
    t.equal(listed.trim().split('\n').toSorted().join(' '), wanted, `${kind} ls`)
  }
  for (const [line, wanted] of Object.entries(outputs)) t.match(await stored.eventually(line), wanted, line)
}

t.setTimeout(3_600_000)
for (const commit of RELEASES) {
  const { address, names, outputs, diskOutputs, backups } = SAMPLES[commit]
  t.test(`the data of ${commit}`, LONG, async (t) => {
    const stored = await StoredHost.up(t, address, `${commit}-manager.tgz`)
    await shows(t, stored, names, { ...outputs, ...diskOutputs })
    for (const [file, others] of Object.entries(backups)) {
      await stored.swarmctl('swarm leave --force')
      const flags = `--advertise-addr ${address} --passphrase-file ${stored.passphrase}`
      await stored.swarmctl(`swarm init --from-backup ${storedFile(file)} ${flags}`)
      await t.test(file, LONG, (t) => shows(t, stored, { ...names, ...others }, outputs))
    }
  })
}
