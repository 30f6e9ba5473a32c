// A deployment that leaves an image in place which the files do not name says so.

import t from 'tap'
import { ServedCluster } from '../support/served-cluster.ts'

t.test('an image that was set by hand is named in a warning', async (t) => {
  const served = await ServedCluster.start(t)
  const stack = (command: string) =>
    served.swarmctl(['stack', ...command.split(' '), '--resolve-image=never', '-c', '-', 'shop'], {
      stdin: 'services: {web: {image: docker.io/library/web, deploy: {replicas: 0}}}',
    })
  const setImage = (image: string) =>
    served.swarmctl(['service', 'update', '-d', '--no-resolve-image', '--image', image, 'shop_web'])

  await stack('deploy')
  await setImage(`web:latest@sha256:${'a'.repeat(64)}`)
  t.equal((await stack('plan')).stderr, '', 'a digest and another spelling are the same image')
  await setImage('web:2')
  for (const command of ['plan', 'deploy'])
    t.match(
      (await stack(command)).stderr,
      'service shop_web keeps the image web:2, which was set outside the files',
      command,
    )
})
