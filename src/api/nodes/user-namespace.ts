// The data plane needs rules that rewrite packet headers. Whether a user namespace may have them depends on the kernel, so a trial decides.

/**
 * A shell script that changes nothing. In a user namespace, it prints `refused` if the kernel refuses such a rule, and `untried` if nft is
 * not installed. Otherwise it prints nothing.
 */
export const USER_NAMESPACE_TRIAL = `if grep -sqv ' 4294967295$' /proc/self/uid_map; then
  if ! command -v nft >/dev/null; then echo untried
  elif ! nft --check 'add table ip trial; add chain ip trial c; add rule ip trial c ip ttl set 2' >/dev/null 2>&1; then echo refused
  fi
fi`

export const IN_USER_NAMESPACE = 'runs in a user namespace, such as an unprivileged LXC container'

export const USER_NAMESPACE_REFUSAL = `${IN_USER_NAMESPACE}, where its kernel refuses the rules of overlay networks and published ports: use a virtual machine`
