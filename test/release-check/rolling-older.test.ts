// The upgrades of rolling.test.ts, for a cluster that skips two releases.

process.env.ROLLING_FROM = '6c5a123'
await import('./rolling.test.ts')
