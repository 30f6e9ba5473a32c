// Shows a folder to one program under another name, in a mount namespace that ends with the program. No symbolic link is followed there,
// so a container that swaps a folder for a link cannot lead the program to other files of the machine.

export type Mount = readonly [from: string, at: string]

export interface View {
  /** These mounts come first. They are read-only, and from Linux 5.10 and util-linux 2.38 on, their symbolic links are not followed. */
  readonly sealed: readonly Mount[]
  /** fails if the system cannot disable symbolic links */
  readonly isStrict: boolean
  /** A mount of something sealed is sealed too. */
  readonly mounts: readonly Mount[]
}

const SCRIPT = `set -e; strict=$1; shift
while [ "$1" != -- ]; do
  mount -n --rbind -o ro,nosymfollow "$1" "$2"
  [ "$strict" = false ] || findmnt -n -o VFS-OPTIONS --mountpoint "$2" | grep -q nosymfollow
  shift 2
done; shift
while [ "$1" != -- ]; do mount -n --no-canonicalize --rbind "$1" "$2"; shift 2; done; shift
exec "$@"`

/** The arguments of `unshare` that go before the program. As a slave, the namespace keeps nothing alive that the engine unmounts. */
export function viewArguments({ sealed, isStrict, mounts }: View): readonly string[] {
  return [
    '--mount',
    '--propagation=slave',
    'sh',
    '-c',
    SCRIPT,
    'sh',
    `${isStrict}`,
    ...sealed.flat(),
    '--',
    ...mounts.flat(),
    '--',
  ]
}
