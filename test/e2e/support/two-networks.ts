// A project in which the names of the engine's networks matter: `app` sorts before `app-db`, but `app.ID` after `app-db.ID`.

/** Like Next.js, `web` listens at the address of its host name. `front` reaches it only if that is its address on `app`. */
export function twoNetworks(node: string): Readonly<Record<string, string>> {
  const common = `image: busybox
    pull_policy: never
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 1s}, placement: {constraints: [node.hostname==${node}]}}`
  return {
    'compose.yaml': `services:
  web:
    ${common}
    networks: [app, app-db]
    command: [sh, -c, 'echo ok >/tmp/index.html; exec httpd -f -h /tmp -p $$(hostname -i):80']
  front:
    ${common}
    networks: [app]
    volumes: [data:/data]
networks: {app: {}, app-db: {}}
volumes: {data: {}}
`,
  }
}

export const UP = 'swarmctl up --resolve-image never'
export const ASK_WEB = 'swarmctl compose exec -T front timeout 30 wget -qO- http://web/ </dev/null'
/** Prints the engine's networks of the project `shop` in one line. */
export const NAMES = "docker network ls -f name=shop_ --format '{{.Name}}' | LC_ALL=C sort | xargs"
