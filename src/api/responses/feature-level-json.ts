// The answer of `GET /swarmd/feature-level`.

export interface FeatureLevelJson {
  /** what every manager of the cluster understands */
  readonly Level: number
}
