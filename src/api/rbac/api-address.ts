// The addresses at which users reach the API of managers: `tcp://host:port`.

/** Header in the response to a ping: the manager knows no leader, so a client should prefer another manager. */
export const NO_LEADER_HEADER = 'x-swarmd-no-leader'

/** Header in a manager's response to a ping: the id of its cluster. Released managers do not send it. */
export const CLUSTER_HEADER = 'x-swarmd-cluster'

const ADDRESS = /^tcp:\/\/(?:\[([0-9a-fA-F:]{2,39})\]|([a-zA-Z0-9][a-zA-Z0-9.-]{0,252})):(\d{1,5})$/

/** Whether the text is a valid `tcp://host:port`. The format is strict, because addresses are written into labels and certificates. */
export function isApiAddress(text: string): boolean {
  return ADDRESS.test(text) && URL.canParse(text.replace('tcp:', 'http:'))
}

/** The host, without the brackets of an IPv6 address; undefined if the text is not a valid address. */
export function hostOf(address: string): string | undefined {
  const [, bracketed, name] = ADDRESS.exec(address) ?? []
  return bracketed ?? name
}
