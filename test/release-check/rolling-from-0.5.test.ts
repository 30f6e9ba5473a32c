// The upgrades of rolling.test.ts, for a cluster of 0.5.0 that skips releases.

process.env.ROLLING_FROM = 'bf112e0'
await import('./rolling.test.ts')
