/** The cluster's settings for all nodes' HTTP proxies. `weft http` changes them. */
export interface ProxySettings {
  /** Networks of the proxies whose `X-Forwarded-For` and `X-Forwarded-Proto` count. */
  readonly trustHeaders?: readonly string[];
  /** Networks of the balancers that begin each connection with the PROXY protocol. */
  readonly trustProxyProtocol?: readonly string[];
  readonly accessLog?: true;
}
