// The DNS hook alone, with BIND and acme.sh. Each case has a network, an /etc and a /var/lib of its own.

import { join } from 'node:path'
import t, { type Test } from 'tap'
import { projectRoot } from '../../../lab/layout.ts'
import { must } from '../../../lab/run.ts'

const TIMEOUT_MS = 900_000
const BIND = join(projectRoot, '.build/tools/bind/usr')
const ACME_SH = join(projectRoot, '.build/tools/acme.sh')
t.setTimeout(TIMEOUT_MS)

/** The host's resolver, 127.0.0.2, serves an inner example.com. 127.0.0.3 serves the public one. */
const HOST = `
ip link set lo up
mkdir -p etc/dns-hook
cp -a /etc/{alternatives,passwd,group,ld.so.cache} etc
echo nameserver 127.0.0.2 >etc/resolv.conf
mount --bind etc /etc
mount -t tmpfs none /var/lib
export PATH=${BIND}/bin:${BIND}/sbin:$PATH LD_LIBRARY_PATH=$(echo ${BIND}/lib/*-linux-*)
tsig-keygen swarmctl >key
for at in 127.0.0.2 127.0.0.3; do
  ip address add $at/8 dev lo
  printf '@ 60 SOA ns1 root 1 60 60 600 1\\n@ NS ns1\\nns1 A %s\\n' $at >$at.zone
  echo "options { pid-file none; session-keyfile none; listen-on { $at; }; listen-on-v6 { none; }; recursion no; dnssec-validation no; };
    controls { }; include \\"key\\";
    zone example.com { type primary; file \\"$at.zone\\"; notify no; update-policy { grant swarmctl zonesub TXT; }; };" >$at.conf
  named -g -n 1 -c $PWD/$at.conf 2>$at.log &
  until dig +short SOA example.com @$at | grep -q root; do kill -0 $!; sleep 0.1; done
done
settings() { printf '%s\\n' WAIT_SECONDS=0 "$@" >/etc/dns-hook/settings; }
hook() { bash ${projectRoot}/packaging/examples/dns-hook/dns-hook.sh $1 _acme-challenge.example.com. value 2>&1 && echo "$1: ok" || echo "$1: failed"; }
`

/** Makes one key for each request, and prints the application and the key of each check of a login. */
const OVH_API = `
let keys = 0
require('node:http').createServer(({ url, headers }, response) => {
  if (url === '/auth/credential') return response.end(JSON.stringify({ validationUrl: 'http://127.0.0.1/link', consumerKey: 'key' + ++keys }))
  if (url === '/domain') console.log('login:', headers['x-ovh-application'], headers['x-ovh-consumer'])
  response.end(url === '/auth/time' ? '1' : '{}')
}).listen(80, '127.0.0.1', () => require('node:fs').writeFileSync('listens', ''))`

function onHost(t: Test, script: string): Promise<string> {
  const folder = t.testdir({ 'ovh.cjs': OVH_API })
  const alone = [
    'unshare',
    '--net',
    '--mount',
    '--pid',
    '--fork',
    '--kill-child',
    'env',
    '-i',
    `PATH=${process.env.PATH}`,
  ]
  return must([...alone, 'bash', '-ec', `cd '${folder}'${HOST}${script}`], { timeoutMs: TIMEOUT_MS })
}

t.test('RESOLVER finds the public name servers behind an inner zone', { timeout: TIMEOUT_MS }, async (t) => {
  const printed = await onHost(
    t,
    `settings SERVER=127.0.0.3 KEY=key; hook present
    settings SERVER=127.0.0.3 KEY=key RESOLVER=127.0.0.3; hook present`,
  )
  t.match(printed, /^dns-hook: .* inner zone, set RESOLVER .*\npresent: failed\npresent: ok\n?$/)
})

t.test("the key that OVH's script makes is there for the next run", { timeout: TIMEOUT_MS }, async (t) => {
  const unpack = ['bash', join(projectRoot, 'lab/unpack-release.sh'), 'trixie', ACME_SH, 'usr/bin/acme.sh', 'acme.sh']
  await must(unpack, { timeoutMs: TIMEOUT_MS })
  const printed = await onHost(
    t,
    `node ovh.cjs &
    until [ -e listens ]; do kill -0 $!; sleep 0.1; done
    # The script accepts only an https address as its end point, so its table of end points is replaced.
    mkdir dnsapi; ln -s ${ACME_SH}/usr/share/acme.sh/acme.sh .
    { cat ${ACME_SH}/usr/share/acme.sh/dnsapi/dns_ovh.sh; echo '_ovh_get_api() { echo http://127.0.0.1; }'; } >dnsapi/dns_ovh.sh
    settings ACME_SH=$PWD PROVIDER=dns_ovh OVH_AK=app OVH_AS=secret
    hook cleanup; hook cleanup
    stat -c 'mode: %a' /var/lib/dns-hook`,
  )
  t.match(printed, /open this link.*login: app key1\n.*mode: 700/s)
})

t.test('the settings win over a login that acme.sh has saved', { timeout: TIMEOUT_MS }, async (t) => {
  const printed = await onHost(
    t,
    `mkdir /var/lib/dns-hook; echo NSUPDATE_SERVER=127.0.0.3 >/var/lib/dns-hook/account.conf
    settings ACME_SH=${ACME_SH}/usr/share/acme.sh PROVIDER=dns_nsupdate NSUPDATE_SERVER=127.0.0.2 NSUPDATE_KEY=$PWD/key
    hook present`,
  )
  t.match(printed, 'present: ok')
})
