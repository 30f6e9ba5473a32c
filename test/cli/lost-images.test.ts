import t from 'tap'
import { ServedCluster } from '../support/served-cluster.ts'

const built = (letter: string): string => `swarmctl.invalid/shop/web:${letter.repeat(25)}`

t.test('a rollback to a built image that no node has is refused, and changes nothing', async (t) => {
  const served = await ServedCluster.start(t)
  for (const letter of ['a', 'b']) {
    const stdin = `services: {web: {image: "${built(letter)}", deploy: {update_config: {monitor: 300ms}}}}`
    await served.swarmctl(['stack', 'deploy', '--resolve-image=never', '-c', '-', 'shop'], { stdin })
  }
  const rollBack = () => served.swarmctl(['stack', 'rollback', 'shop'])
  t.match(await rollBack(), { exitCode: 1, stderr: /no node that is up has the built image of shop_web in release 1/ })
  t.equal(served.cluster.store.releasesOf('shop').length, 2)
  served.engineAnswers.set(`/images/${encodeURIComponent(built('a'))}/json`, { Id: 'sha256:a' })
  t.match(await rollBack(), { exitCode: 0 })
})
