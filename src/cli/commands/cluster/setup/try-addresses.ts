// Tests which addresses and ports of the hosts reach each other, before anything is installed. Perl does it, because every Debian and
// Ubuntu has it. A host that cannot take part stays untested, and its address is then chosen without a test.

import type { Random } from '../../../../lib/random.ts'
import { type HostFacts, INSTALL_LOCK } from '../hosts/host-facts.ts'
import { type HostShell, keepHostError, shellWord } from '../hosts/host-shell.ts'
import { inParallel } from '../hosts/in-parallel.ts'
import { candidateAddresses, namedAddress, ownAddresses } from './choose-addresses.ts'
import { type Answer, CONTROL_PORT, type Reach, WIREGUARD_PORT } from './reach.ts'

/** Each host tries all addresses of all others, so the test takes only this many. */
const MAX_HOSTS = 20
/** The listener ends by itself, in case this command is killed. A second run waits for it, as for an installation. */
const LISTEN_SECONDS = 50

/** Answers each line with its host's token and the address from which the line came. It prints its pid once all sockets are open. */
const LISTENER = `use IO::Socket::IP; use IO::Select;
my ($token, $ports, @addresses) = @ARGV;
my $all = IO::Select->new;
for my $address (@addresses) { for (split /,/, $ports) {
  my ($port, $proto) = split m{/};
  my @tcp = $proto eq "tcp" ? (Listen => 128, ReuseAddr => 1) : ();
  $all->add(IO::Socket::IP->new(LocalHost => $address, LocalPort => $port, Proto => $proto, @tcp) || die "$address $_: $@");
} }
if (my $pid = fork) { print "$pid\\n"; exit }
open STDOUT, ">", "/dev/null"; open STDERR, ">", "/dev/null";
$SIG{PIPE} = "IGNORE";
alarm ${LISTEN_SECONDS};
while (1) { for my $socket ($all->can_read) {
  if ($socket->socktype == Socket::SOCK_STREAM) {
    my $client = $socket->accept or next;
    print $client "0 $token ", $client->peerhost, "\\n";
  } elsif (my $from = recv $socket, my $line, 200, 0) {
    my (undef, $seen) = Socket::getnameinfo($from, Socket::NI_NUMERICHOST);
    send $socket, "$1 $token $seen\\n", 0, $from if $line =~ /^(\\d+) {100}/;
  }
} }`

/** Reads lines of "SOURCE TARGET PORT/PROTOCOL", and prints "NUMBER TOKEN ADDRESS" for each that is answered within 2.5 s. */
const SENDER = `use IO::Socket::IP; use IO::Select;
my (%open, %sockets, %udp, %tcp);
my $all = IO::Select->new;
while (<STDIN>) {
  my ($source, $target, $port, $proto) = split m{[ /\\n]};
  my (undef, $to) = Socket::getaddrinfo($target, $port, { flags => Socket::AI_NUMERICHOST, socktype => Socket::SOCK_DGRAM });
  my $socket = $proto eq "udp"
    ? $sockets{$source} ||= IO::Socket::IP->new(LocalHost => $source, Proto => "udp")
    : IO::Socket::IP->new(PeerHost => $target, PeerPort => $port, Blocking => 0);
  next unless $socket && $to;
  $all->add($socket);
  $open{$.} = 1;
  if ($proto eq "udp") { $udp{$.} = [$socket, $to->{addr}] } else { $tcp{$socket} = $. }
}
for (1 .. 10) {
  send $udp{$_}[0], $_ . " " x 150, 0, $udp{$_}[1] for grep { $open{$_} } keys %udp;
  while (%open and my @ready = $all->can_read(0.25)) { for my $socket (@ready) {
    recv $socket, my $line, 200, 0;
    my ($number, $rest) = $line =~ /^(\\d+) (\\S+ \\S+)$/;
    if ($tcp{$socket}) { $number = $tcp{$socket}; $all->remove($socket) }
    print "$number $rest\\n" if delete $open{$number} and $rest;
  } }
}`

export interface Trial {
  /** The hosts that are in no cluster listen. The others have their ports in use, so they only send. */
  readonly hosts: readonly HostFacts[]
  readonly shells: ReadonlyMap<string, HostShell>
  readonly dataPort: number
  /** the values of --advertise-addr */
  readonly wanted: readonly string[]
  readonly random: Random
}

type Question = Pick<Answer, 'source' | 'target' | 'port'>

export async function tryAddresses({
  hosts: all,
  shells,
  dataPort,
  wanted,
  random,
}: Trial): Promise<Reach | undefined> {
  const hosts = all.slice(0, MAX_HOSTS)
  if (hosts.length < 2) return undefined
  const ports = [CONTROL_PORT, `${dataPort}/udp`, WIREGUARD_PORT]
  const tokens = new Map(hosts.map(({ login }) => [login, random.id()]))
  const run = async ({ login }: HostFacts, script: string, input = ''): Promise<string | undefined> => {
    const output = await shells
      .get(login)!
      .run(script, { input: [Buffer.from(input)] })
      .catch(keepHostError)
    return typeof output === 'string' ? output : undefined
  }
  const started = await inParallel(hosts, async (host) => {
    const words = [LISTENER, tokens.get(host.login)!, ports.join(), ...testedAddresses(host, wanted)].map(shellWord)
    const script = `flock --nonblock ${INSTALL_LOCK} perl -e ${words.join(' ')}`
    const pid = host.membership.kind === 'none' ? Number(await run(host, script)) : Number.NaN
    return pid > 0 ? [{ host, pid }] : []
  })
  const listeners = started.flat()
  if (listeners.length === 0) return undefined
  const sent = await inParallel(hosts, async (host) => {
    const targets = listeners.flatMap((one) => (one.host === host ? [] : candidateAddresses(one.host, hosts, wanted)))
    const questions = questionsOf(testedAddresses(host, wanted), [...new Set(targets)], ports)
    const input = questions.map(({ source, target, port }) => `${source || anyAddress(target)} ${target} ${port}\n`)
    const output = await run(host, `perl -e ${shellWord(SENDER)}`, input.join(''))
    return output === undefined
      ? []
      : [{ login: host.login, answers: answersOf(host.login, questions, output, tokens) }]
  })
  // The pid may have been reused, so look for the token in its command line first.
  await inParallel(listeners, ({ host, pid }) =>
    run(host, `! grep -qaF ${shellWord(tokens.get(host.login)!)} /proc/${pid}/cmdline || kill ${pid}`),
  )
  return {
    listeners: listeners.map(({ host }) => host.login),
    senders: sent.flat().map(({ login }) => login),
    answers: sent.flat().flatMap(({ answers }) => answers),
  }
}

function testedAddresses(host: HostFacts, wanted: readonly string[]): readonly string[] {
  const named = host.addresses.filter(({ address }) => address === namedAddress(host, wanted))
  return [...new Set([...ownAddresses(host), ...named.map(({ address }) => address)])]
}

/** A tunnel sends from its node's address, so each own address is tried as the source. Behind a NAT, the route chooses. */
function questionsOf(
  addresses: readonly string[],
  targets: readonly string[],
  ports: readonly string[],
): readonly Question[] {
  return targets.flatMap((target) => {
    const sources = ['', ...addresses.filter((own) => own.includes(':') === target.includes(':'))]
    return ports.flatMap((port) => (port === CONTROL_PORT ? [''] : sources).map((source) => ({ source, target, port })))
  })
}

function anyAddress(target: string): string {
  return target.includes(':') ? '::' : '0.0.0.0'
}

function answersOf(
  from: string,
  questions: readonly Question[],
  output: string,
  tokens: ReadonlyMap<string, string>,
): readonly Answer[] {
  const logins = new Map([...tokens].map(([login, token]) => [token, login]))
  return output.split('\n').flatMap((line) => {
    const [number, token = '', seenAs = ''] = line.split(' ')
    const [question, by] = [questions[Number(number) - 1], logins.get(token)]
    return question && by !== undefined && /^[\da-f:.]+$/.test(seenAs) ? [{ ...question, from, by, seenAs }] : []
  })
}
