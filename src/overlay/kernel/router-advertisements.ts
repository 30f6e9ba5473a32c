// Keeps the host's IPv6 default route while the data plane has turned forwarding on. Linux ignores router advertisements on a link that
// forwards, unless its `accept_ra` is 2.

/**
 * The settings that keep the host listening to routers.
 *
 * `accept_ra` alone is not enough. ifupdown sets it to 1 at each `ifup` of an `inet6 dhcp` link. The link then asks for no advertisement,
 * and the next one may be half an hour away. So a link with an advertised default route also gets its own `forwarding` back to 0. In IPv6,
 * that setting only says whether the link behaves as a host or as a router; `all.forwarding` decides whether packets are forwarded.
 * @param present the links' settings, by their names in the notation of `sysctl`
 * @param routes output of `ip -6 route show default proto ra`
 */
export function listeningSettings(present: ReadonlyMap<string, string>, routes: string): Record<string, string> {
  const ignoring = [...present].filter(([name, value]) => name.endsWith('.accept_ra') && value === '1')
  const uplinks = Array.from(routes.matchAll(/ dev (\S+)/g), ([, link = '']) => link.replaceAll('.', '/'))
  // With 0, a program such as systemd-networkd reads the advertisements and owns the link's settings.
  const ofKernel = uplinks.filter((link) => (present.get(`net.ipv6.conf.${link}.accept_ra`) ?? '0') !== '0')
  return {
    ...Object.fromEntries(ignoring.map(([name]) => [name, '2'])),
    ...Object.fromEntries(ofKernel.map((link) => [`net.ipv6.conf.${link}.forwarding`, '0'])),
  }
}
