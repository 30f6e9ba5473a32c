// Finds the kernel modules that the data plane needs and a host lacks.

/** Kinds of links, each with the module of its name, and what `ip link add` needs to make one. */
const LINKS: Readonly<Record<string, string>> = { bridge: '', veth: '', vxlan: 'id 1 dstport 4789' }

const RULE_MODULES: readonly string[] = [
  ...['nf_tables', 'nf_conntrack', 'nf_conntrack_netlink', 'nf_nat'],
  ...['nft_ct', 'nft_fib_inet', 'nft_hash', 'nft_masq', 'nft_nat', 'nft_numgen', 'nft_reject_inet'],
]

/**
 * A shell script that prints `refused-module NAME` for each kind of link that the kernel does not know. It tries them in a network namespace
 * that ends at once, so the answer also holds for a built-in module and in a container.
 */
export function linkTrial(links: Readonly<Record<string, string>> = LINKS): string {
  return Object.entries(links)
    .map(
      ([kind, options]) =>
        `! unshare --net ip link add type ${kind} ${options} 2>&1 | grep -Eq 'Unknown device type|Operation not supported' || echo refused-module ${kind}`,
    )
    .join('\n')
}

/**
 * A shell script that prints `unlisted-module NAME` for each module that is neither loaded, built in nor installed. It needs no program of
 * the data plane, but a later kernel may rename a module. Without the kernel's lists, as in a container, it prints nothing.
 * @param root the folder that contains `lib` and `sys`
 */
export function moduleSearch(root = ''): string {
  return `lists=${root}/lib/modules/$(uname -r)/modules
if [ -s "$lists.builtin" ] && [ -s "$lists.dep" ]; then
  for name in ${[...Object.keys(LINKS), ...RULE_MODULES].join(' ')}; do
    [ -d ${root}/sys/module/$name ] || grep -Eq "^([^:]*/)?$name\\.ko" "$lists.builtin" "$lists.dep" || echo unlisted-module $name
  done
fi`
}

/** @param kernel as `uname -r` prints it */
export function missingModulesText(kernel: string, modules: readonly string[]): string {
  const advice = kernel.endsWith('-raspi')
    ? 'run "apt-get install linux-modules-extra-raspi" there, and reboot'
    : `install all modules of the kernel (on Ubuntu: linux-modules-extra-${kernel}), or reboot if an upgrade has removed them`
  return `its kernel ${kernel} lacks the ${modules.length > 1 ? 'modules' : 'module'} ${modules.join(', ')}, which overlay networks and published ports need: ${advice}`
}
