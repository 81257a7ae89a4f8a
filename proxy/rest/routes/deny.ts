/** Routes for deny rules. The reason travels in a body, because a query ends up in the logs of reverse proxies. */
import { z } from 'zod'
import { resolvedJson } from '../../../src/api/json/pins.ts'
import { denyPreviewJson, denyReasonJson, denyReasonMax, denyRuleJson, listedDenyRuleJson } from '../../../src/api/takedown.ts'
import { invalid } from '../../../src/errors.ts'
import { isPath, parseCid, parseDuration, parseTarget } from '../../../src/text/codec.ts'
import { sendLines } from '../../http/reply.ts'
import { jsonBody } from '../json-body.ts'
import { lazy } from '../lazy-schema.ts'
import { parsed } from '../options/kinds.ts'
import { type RestRoute, route } from '../route.ts'

const listOptions = lazy(() =>
  z.object({ cid: parsed(parseCid).meta({ description: 'only the rule for this CID, in any version', absent: 'all rules' }) })
)

const previewOptions = lazy(() =>
  z.object({
    'search-timeout': parsed(parseDuration).meta({
      description: 'after this time, such as `1m`, what is indexed so far is searched',
      absent: 'it waits for the whole index',
      examples: ['1m']
    })
  })
)

const resolveOptions = lazy(() =>
  z.object({ path: parsed(parseTarget).meta({ description: 'such as `/ipfs/<cid>/a/b.html` or `/ipns/<name>`' }) })
)

const bodyLimit = { bytesMax: 64 << 10, tooLong: `the body is too long: a reason has at most ${denyReasonMax} characters` }

export const denyRoutes: readonly RestRoute[] = [
  route({
    method: 'GET',
    path: '/deny',
    id: 'deny_rules',
    right: 'administer',
    summary: 'lists the deny rules, the newest first, and how far each peer has enforced them',
    query: listOptions,
    isStrict: true,
    answers: listedDenyRuleJson,
    isStream: true,
    answer: ({ api, options: { cid }, signal }, reply) => sendLines(reply, api.denyRules({ cid, signal }), listedDenyRuleJson.write)
  }),
  route({
    method: 'GET',
    path: '/deny/:cid/preview',
    id: 'preview_deny',
    right: 'administer',
    summary: 'finds the pins that a rule for the CID would take down',
    query: previewOptions,
    answers: denyPreviewJson,
    isStream: true,
    answer: ({ api, params, options, signal }, reply) =>
      sendLines(reply, api.previewDeny(parseCid(params.cid ?? ''), { waitMs: options['search-timeout'], signal }), denyPreviewJson.write)
  }),
  route({
    method: 'POST',
    path: '/deny/:cid',
    id: 'deny',
    right: 'administer',
    summary: 'takes the CID down, with all pins that contain it',
    // An option such as `dry-run` must not be ignored here.
    isStrict: true,
    body: { type: 'application/json', description: 'why the CID is taken down', schema: denyReasonJson },
    answers: denyRuleJson,
    errors: { 409: 'there are too many rules, or a member has a version without deny rules' },
    async answer({ api, params, body, signal }) {
      const given = await jsonBody(body, bodyLimit)
      const { reason } = denyReasonJson.read(given, 'body')
      const [unknown] = Object.keys(given as object).filter(name => name !== 'reason') // `read` has checked that it is an object
      if (unknown !== undefined) throw invalid(`the field "${unknown.slice(0, 100)}" is not known: the body has only "reason"`)
      return denyRuleJson.write(await api.deny(parseCid(params.cid ?? ''), { reason, signal }))
    }
  }),
  route({
    method: 'DELETE',
    path: '/deny/:cid',
    id: 'remove_deny_rule',
    right: 'administer',
    summary: 'removes a deny rule; the pins stay in the trash',
    errors: { 409: 'there is no rule for the CID' },
    answer: ({ api, params, signal }) => api.removeDenyRule(parseCid(params.cid ?? ''), { signal })
  }),
  route({
    method: 'GET',
    path: '/resolve',
    id: 'resolve',
    right: 'administer',
    summary: 'tells the CID to which a path leads',
    query: resolveOptions,
    isStrict: true,
    answers: resolvedJson,
    errors: { 409: 'the path leads to no content' },
    async answer({ api, options: { path }, signal }) {
      if (path === undefined) throw invalid('the option "path" is missing')
      return resolvedJson.write(isPath(path) ? await api.resolve(path, { signal }) : path)
    }
  })
]
