/** The body of `/weft/http`. A request leaves out the fields that stay. */
export interface HttpAnswer {
  readonly TrustHeaders: readonly string[];
  readonly TrustProxyProtocol: readonly string[];
  readonly AccessLog: boolean;
}
