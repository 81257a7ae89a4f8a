/** Tells the responses of a reverse proxy in front of Kubo from those of Kubo's RPC API. */

/** Kubo itself never sends these statuses. A reverse proxy does if Kubo is down, starting, or too slow. */
export function isFromReverseProxy(status: number): boolean {
  return status >= 502 && status <= 504
}
