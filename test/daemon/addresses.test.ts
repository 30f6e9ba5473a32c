// How a node chooses its listen and advertise addresses, with Docker's rules and texts.
// Needs: ip

import t from 'tap'
import { boundHost, chooseAddresses, type InterfaceAddress, localAddress } from '../../src/daemon/addresses.ts'
import { mtuOfAddress } from '../../src/overlay/report/host-facts.ts'

const eth0: InterfaceAddress = { interface: 'eth0', address: '10.0.0.5', family: 4 }
const eth1: InterfaceAddress = { interface: 'eth1', address: '192.168.1.5', family: 4 }
const docker0: InterfaceAddress = { interface: 'docker0', address: '172.17.0.1', family: 4 }
const asked = (listen = '', advertise = '', dataPath = '') => ({ listen, advertise, dataPath })

t.test('a machine with one address needs no flag; bridges of containers are ignored', async (t) => {
  t.strictSame(chooseAddresses(asked(), '', [eth0, docker0]), {
    listen: '0.0.0.0:2377',
    advertise: '10.0.0.5:2377',
    dataPath: '',
  })
})

t.test('a machine with several addresses needs the flag, with Docker’s error text', async (t) => {
  t.throws(() => chooseAddresses(asked(), '', [eth0, eth1]), {
    code: 'INVALID_ADDRESS',
    message:
      'could not choose an IP address to advertise since this system has multiple addresses on different interfaces (10.0.0.5 on eth0 and 192.168.1.5 on eth1)',
  })
  t.equal(chooseAddresses(asked('', 'eth1'), '', [eth0, eth1]).advertise, '192.168.1.5:2377')
  t.equal(chooseAddresses(asked('', '10.9.9.9:4000'), '', [eth0, eth1]).advertise, '10.9.9.9:4000')
  t.equal(chooseAddresses(asked(), 'eth1', [eth0, eth1]).advertise, '192.168.1.5:2377', 'the daemon’s default')
})

t.test('a dead end is not advertised, unless nothing else can be chosen', async (t) => {
  const dead: InterfaceAddress = { interface: 'eth0', address: '100.65.9.93', family: 4, isDeadEnd: true }
  const six: InterfaceAddress = { interface: 'eth0', address: '2001:db8::1', family: 6 }
  const tailscale: InterfaceAddress = { interface: 'tailscale0', address: '100.101.1.2', family: 4 }
  const chosen = (more: readonly InterfaceAddress[], advertise = '') =>
    chooseAddresses(asked('', advertise), '', [dead, six, docker0, ...more]).advertise
  t.equal(chosen([eth1]), '192.168.1.5:2377')
  t.equal(chosen([tailscale]), '100.101.1.2:2377')
  t.equal(chosen([]), '[2001:db8::1]:2377')
  t.equal(chosen([eth1], 'eth0'), '[2001:db8::1]:2377')
  t.equal(chosen([], '100.65.9.93'), '100.65.9.93:2377')
  t.equal(chosen([{ ...six, address: '2001:db8::2' }]), '100.65.9.93:2377')
  t.throws(() => chosen([eth1, tailscale]), { message: /192.168.1.5 on eth1 and 100.101.1.2 on tailscale0/ })
})

t.test('a listen address with an IP is also advertised, with its port', async (t) => {
  t.strictSame(chooseAddresses(asked('eth1:2400', '', 'eth0'), '', [eth0, eth1]), {
    listen: '192.168.1.5:2400',
    advertise: '192.168.1.5:2400',
    dataPath: '10.0.0.5',
  })
})

t.test('the default listen address includes an advertised IPv6 address', async (t) => {
  const bound = (listenAddress: string, advertiseAddress: string) => boundHost({ listenAddress, advertiseAddress })
  t.equal(bound('0.0.0.0:2377', '[fd00::5]:2377'), '::')
  t.equal(bound('0.0.0.0:2377', '10.0.0.5:2377'), '0.0.0.0')
  t.equal(bound('10.0.0.5:2377', '[fd00::5]:2377'), '10.0.0.5')
  t.equal(chooseAddresses(asked('', 'FD00:0::05'), '', []).advertise, '[fd00::5]:2377', 'in the notation of the kernel')
})

t.test('a node that joins advertises an address of the managers’ family, if it has one', async (t) => {
  const six: InterfaceAddress = { interface: 'eth0', address: 'fd00::5', family: 6 }
  const linkLocal: InterfaceAddress = { ...six, address: 'fe80::5', isLocal: true }
  for (const flags of [asked(), asked('', 'eth0')]) {
    const advertised = (manager: string, other: InterfaceAddress) =>
      chooseAddresses(flags, '', [eth0, other], [manager]).advertise
    t.equal(advertised('[fd00::1]:2377', six), '[fd00::5]:2377')
    t.equal(advertised('[fd00::1]:2377', linkLocal), '10.0.0.5:2377')
    t.equal(advertised('10.0.0.1:2377', six), '10.0.0.5:2377')
    t.equal(advertised('manager.test:2377', six), '10.0.0.5:2377')
  }
})

t.test('an interface with only local addresses is used only if it is named', async (t) => {
  const lo: InterfaceAddress = { interface: 'lo', address: '127.0.0.1', family: 4, isLocal: true }
  const lo6: InterfaceAddress = { interface: 'lo', address: '::1', family: 6, isLocal: true }
  const linkLocal: InterfaceAddress = { interface: 'eth0', address: 'fe80::1', family: 6, isLocal: true }
  const all = [lo, lo6, eth0, linkLocal]
  t.equal(chooseAddresses(asked('', 'lo'), '', all).advertise, '127.0.0.1:2377')
  t.equal(chooseAddresses(asked('lo:2400', 'lo', 'lo'), '', all).listen, '127.0.0.1:2400')
  t.equal(chooseAddresses(asked(), '', all).advertise, '10.0.0.5:2377')
  t.equal(chooseAddresses(asked('', 'eth0'), '', all).advertise, '10.0.0.5:2377')
  t.equal(chooseAddresses(asked('', 'eth0'), '', [linkLocal]).advertise, '[fe80::1]:2377')
  t.throws(() => chooseAddresses(asked(), '', [lo, lo6]), { message: "could not find the system's IP address" })
})

t.test('a value that is neither an address nor an interface gets Docker’s error text', async (t) => {
  const refused = (listen: string, advertise: string, dataPath: string, message: string) =>
    t.throws(() => chooseAddresses(asked(listen, advertise, dataPath), '', [eth0]), {
      code: 'INVALID_ADDRESS',
      message,
    })
  const advertise = 'advertise address must be a non-zero IP address or network interface (with optional port number)'
  refused('', 'eth9', '', advertise)
  refused('', '0.0.0.0', '', advertise)
  refused('', '[::]:2377', '', advertise)
  const dataPath = 'data path address must be a non-zero IP address or network interface (without a port number)'
  refused('', '', 'eth9', dataPath)
  refused('', '', '0.0.0.0', dataPath)
  refused('', '', '10.0.0.5:4789', dataPath)
  refused('eth9:2377', '', '', 'listen address must be an IP address or network interface (with optional port number)')
  t.throws(() => chooseAddresses(asked('1.2.3.4:99999'), '', [eth0]), { code: 'INVALID_ADDRESS' })
  const second = { ...eth0, address: '10.0.0.6' }
  t.throws(() => chooseAddresses(asked('', 'eth0'), '', [eth0, second]), {
    message: 'interface eth0 has more than one IPv4 address (10.0.0.5 and 10.0.0.6)',
  })
})

t.test('a machine reaches its own control port through a local address', async (t) => {
  t.equal(localAddress('0.0.0.0:2377'), '127.0.0.1:2377')
  t.equal(localAddress('[::]:2377'), '[::1]:2377')
  t.equal(localAddress('10.0.0.5:2400'), '10.0.0.5:2400')
})

t.test('a node with a loopback address advertises the data path addresses that it has', async (t) => {
  const mtu = await mtuOfAddress('127.0.0.1')
  t.ok(mtu > 0 && mtu <= 65_535, `${mtu}`)
})
