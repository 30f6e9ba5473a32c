// The items in the answer of `GET /swarmd/routes`. Names are in Docker's style, and times in RFC 3339.

export interface RouteJson {
  readonly URL: string
  readonly Host: string
  readonly Service: string
  readonly ServiceID: string
  readonly Port: number
  readonly Options: readonly string[]
  /** those of `Options` that are limits, while they wait for the cluster's feature level to rise */
  readonly ComingLimits?: readonly string[]
  /** number of tasks that take requests */
  readonly Tasks: number
  /** the host outside the cluster that takes the requests in place of tasks */
  readonly External?: string
  /** the host's certificate; undefined for a plain HTTP route */
  readonly Certificate?: CertificateJson
  /** only while the route keeps answering with 5xx */
  readonly Errors?: RouteErrorsJson
  readonly Problems: readonly string[]
}

export interface RouteErrorsJson {
  /** a recent status and the approximate percentage of 5xx responses, on the node with the highest percentage */
  readonly Status: number
  readonly Percent: number
  readonly Since: string
  /** the nodes whose proxies report these errors */
  readonly Nodes: readonly string[]
}

export interface CertificateJson {
  /** `cluster`, `secret NAME`, or the URL of an ACME directory */
  readonly Issuer: string
  readonly Expires: string
  /** when the certificate will be renewed; undefined for a certificate from a secret */
  readonly Renews?: string
  /** true while the host waits for a new certificate */
  readonly Due?: boolean
  /** how many ACME orders have failed in a row */
  readonly Failures: number
}
