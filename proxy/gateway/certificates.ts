/**
 * Tells a reverse proxy whether to get a certificate for a host.
 *
 * @see https://caddyserver.com/docs/automatic-https#on-demand-tls
 */
import type { FastifyReply } from 'fastify'
import type { ContentApi } from '../../src/api/gateway.ts'
import { invalid } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { begin } from '../http/reply.ts'
import { Refusal } from './refusal.ts'
import { boundDomainOf, targetOf } from './target.ts'

export const certificatesPath = '/certificates/v1'

/**
 * Agrees only to a domain that is bound to a name of the cluster, or whose DNSLink leads to content that the cluster has. Not to a subdomain:
 * every block has one, below any domain, so one client could use up the quota at the certificate authority.
 *
 * @throws Refusal; ClusterError `invalid`
 */
export async function answerCertificateQuestion(
  reply: FastifyReply,
  content: ContentApi,
  options: { readonly isPinnedOnly: boolean } & Abortable
): Promise<void> {
  const { url = '', socket } = reply.request.raw
  const host = new URLSearchParams(url.slice(certificatesPath.length)).get('domain')
  if (!host) throw invalid(`name a host: ${certificatesPath}?domain=example.org`)
  if (boundDomainOf(host, content) === undefined) await checkDnsLink({ url: '/', headers: { host }, socket }, content, options)
  begin(reply, 200, { 'Cache-Control': 'no-store', 'Content-Length': 0 }).end()
}

async function checkDnsLink(
  request: Parameters<typeof targetOf>[0],
  content: ContentApi,
  options: { readonly isPinnedOnly: boolean } & Abortable
): Promise<void> {
  const target = await targetOf(request, content, options)
  const link = target.kind === 'content' && target.hostKind === 'domain' ? target.resolution : undefined
  const location = link?.kind === 'found' && !content.isDenied(link.root) ? await content.locate(link.root, options) : undefined
  if (link?.kind === 'unknown' || location?.kind === 'unknown')
    throw new Refusal(503, 'it is not known yet whether this domain is served here')
  if (location?.kind !== 'found')
    throw new Refusal(404, 'this host belongs to no name of the cluster, and has no DNSLink that leads to its content')
}
