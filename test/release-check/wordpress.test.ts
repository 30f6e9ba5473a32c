// Debian's WordPress and MariaDB move from Docker Compose to a cluster by the two commands of docs/guides/from-compose.md.

import { createHash } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../lab/lab-host.ts'
import { projectRoot } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { ComposeInstallation, WITHOUT_COMPOSE } from '../e2e/support/compose-installation.ts'
import { ownLab } from '../soak/support/own-lab.ts'

const WAIT_MS = 600_000
const UPLOAD = 'a file that a reader has uploaded'

const script = join(projectRoot, 'lab/wordpress-root.sh')
const version = createHash('sha256').update(readFileSync(script)).digest('hex').slice(0, 12)
const archive = join(projectRoot, `.build/wordpress-${version}.tar`)
const lab = await ownLab(t, { workers: 2 })
t.setTimeout(6 * WAIT_MS)
if (!existsSync(archive)) await must(['bash', script, archive], { timeoutMs: 2 * WAIT_MS })
const [manager, node, other] = lab.hosts as [LabHost, LabHost, LabHost]
const cluster = await Cluster.form(lab, 'swarmd', (host) => (host === other ? 'outside' : host.role))
// As in the official images, the database's folder is a volume of the image.
for (const host of lab.hosts)
  await must(
    host.execArgv([
      ...['env', `DOCKER_HOST=unix://${host.paths.engineSocket}`, 'sh', '-ec'],
      `docker import -c 'ENV PATH=/usr/sbin:/usr/bin' ${archive} debian-wordpress
       docker commit -c 'VOLUME /var/lib/mysql' $(docker create debian-wordpress true) debian-mariadb`,
    ]),
    { timeoutMs: WAIT_MS },
  )

const files = (port: number): Readonly<Record<string, string>> => ({
  '.env': 'PASSWORD=#s3cret\n',
  'compose.yaml': `services:
  db:
    image: debian-mariadb
    pull_policy: never
    restart: always
    environment: [PASSWORD]
    command: sh /start.sh
    volumes: [./start.sh:/start.sh:ro]
    healthcheck: {test: mariadb-admin ping, interval: 2s, retries: 60}
  wordpress:
    image: debian-wordpress
    pull_policy: never
    restart: always
    environment: {DB_PASSWORD: "\${PASSWORD:-changeme}"}
    command: apachectl -D FOREGROUND
    init: true
    stop_grace_period: 2s
    ports: ["${port}:80"]
    depends_on: {db: {condition: service_healthy}}
    volumes:
      - content:/var/lib/wordpress/wp-content
      - ./site.conf:/etc/apache2/sites-available/000-default.conf:ro
      - ./config.php:/etc/wordpress/config-default.php:ro
volumes: {content: }
`,
  'start.sh': `install -d -o mysql /run/mysqld
cat > /run/mysqld/init.sql <<END
create database if not exists blog;
create user if not exists blog identified by '$PASSWORD';
grant all on blog.* to blog;
END
exec mariadbd --user=mysql --bind-address=0.0.0.0 --skip-name-resolve --init-file=/run/mysqld/init.sql
`,
  'site.conf': `DocumentRoot /usr/share/wordpress
Alias /wp-content /var/lib/wordpress/wp-content
<Directory /var/lib/wordpress/wp-content>
  Require all granted
</Directory>
`,
  'config.php': `<?php
define('DB_NAME', 'blog'); define('DB_USER', 'blog'); define('DB_HOST', 'db'); define('DB_PASSWORD', getenv('DB_PASSWORD'));
define('WP_CONTENT_DIR', '/var/lib/wordpress/wp-content'); define('WP_HOME', 'http://blog.test'); define('WP_SITEURL', WP_HOME);
define('WP_HTTP_BLOCK_EXTERNAL', true); define('DISABLE_WP_CRON', true);
$GLOBALS['wp_filter']['pre_http_request'][10][] = ['function' => fn() => new WP_Error('offline'), 'accepted_args' => 0];
`,
})

const member = (name: string, value: string): string => `<member><name>${name}</name><value>${value}</value></member>`

function call(method: string, ...members: readonly string[]): string {
  const values = ['<int>1</int>', 'author', 'secret', `<struct>${members.join('')}</struct>`]
  const params = values.map((value) => `<param><value>${value}</value></param>`).join('')
  return `<?xml version="1.0"?><methodCall><methodName>${method}</methodName><params>${params}</params></methodCall>`
}

for (const { title, server, port, flags } of [
  { title: 'with the old server as the manager', server: manager, port: 8082, flags: '' },
  { title: 'with the old server as a worker', server: node, port: 8080, flags: '' },
  { title: 'with an old server that is no node', server: other, port: 8081, flags: '--take-volumes' },
]) {
  t.test(title, { timeout: 2 * WAIT_MS, skip: WITHOUT_COMPOSE }, async (t) => {
    const user = new ComposeInstallation(t, `blog-${server.name}`, server, manager)
    const ask = async (host: LabHost, path: string, ...more: readonly string[]): Promise<string> => {
      const curl = ['curl', '-sf', '-m120', '-H', 'Host: blog.test', ...more, `http://${host.address}:${port}${path}`]
      return (await lab.client(curl)).stdout
    }
    user.write(files(port))
    await user.type('docker compose up -d')
    await cluster.waitFor('the installer', () => ask(server, '/wp-admin/install.php'), WAIT_MS)
    const form =
      'weblog_title=Blog&user_name=author&admin_password=secret&admin_password2=secret&admin_email=author@blog.test'
    t.match(await ask(server, '/wp-admin/install.php?step=2', '-d', form), 'Success!')
    const post = call('wp.newPost', member('post_title', 'Written under Compose'), member('post_status', 'publish'))
    t.match(await ask(server, '/xmlrpc.php', '-d', post), /<string>\d+<\/string>/)
    const bits = member('bits', `<base64>${Buffer.from(UPLOAD).toString('base64')}</base64>`)
    const upload = call('wp.uploadFile', member('name', 'note.txt'), member('type', 'text/plain'), bits)
    const [path = ''] = /\/wp-content\/uploads\/[\w/]+\.txt/.exec(await ask(server, '/xmlrpc.php', '-d', upload)) ?? []
    const serves = async (host: LabHost, where: string): Promise<void> => {
      t.match(
        await cluster.waitFor('the blog', () => ask(host, '/?feed=rss2'), WAIT_MS),
        'Written under Compose',
        where,
      )
      t.equal(await ask(host, path), UPLOAD, where)
    }

    t.comment(await user.type(`docker compose stop\nswarmctl up --resolve-image never ${flags}`))
    await serves(server === other ? manager : server, 'in the cluster')
    await user.type('swarmctl down --lift-guard; docker compose start')
    await serves(server, 'the originals are still usable')
    await user.type('docker compose stop')
  })
}
