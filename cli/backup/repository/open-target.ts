/** From the TARGET of a command, and the `AWS_*` variables, to a target. */
import { isAbsolute, resolve } from 'node:path'
import { invalid } from '../../../src/errors.ts'
import { environment, inHome, textIn, type Variables } from '../../config/environment.ts'
import { FolderTarget } from './folder-target.ts'
import { type S3Settings, S3Target } from './s3-target.ts'
import { endpointVariables, type Target } from './target.ts'

/** Makes no request. @throws ClusterError `invalid` */
export function openTarget(text: string, variables: Variables = environment()): Target {
  if (/^\s+\S/.test(text)) throw invalid('the target begins with a blank: remove it, or begin such a folder with ./')
  if (/^s3:\/\//i.test(text)) return new S3Target(s3SettingsOf(text, variables))
  // The text is not repeated, because a URL may hold a password.
  if (text.trim() === '' || text === '-' || /^(s3:|[a-z][a-z\d+.-]+:\/\/)/i.test(text))
    throw invalid('the target must be a folder or s3://bucket/path; the address of an S3 server goes into AWS_ENDPOINT_URL')
  // As a local folder, such a backup would be on the machine that it should outlive.
  if (!isAbsolute(text) && /^([^/]*:|\\\\)/.test(text))
    throw invalid(
      'the target looks like a remote of scp, rclone, restic or Windows, which flotilla cannot reach: mount it (sshfs, rclone mount) and give the folder, or use s3://bucket/path. For a local folder of this name, begin with ./'
    )
  return new FolderTarget(resolve(inHome(text)))
}

/** Credentials come from variables alone: no file is read, and no metadata service is asked. @throws ClusterError `invalid` */
export function s3SettingsOf(text: string, variables: Variables): S3Settings {
  const [bucket = '', ...folders] = text.slice('s3://'.length).split('/')
  if (!/^[a-z\d][\w.-]*$/i.test(bucket))
    throw invalid('expected s3://bucket/path: the address of the server goes into AWS_ENDPOINT_URL, the key into AWS_ACCESS_KEY_ID')
  if (folders.some(folder => folder === '.' || folder === '..')) throw invalid('the path in a bucket cannot contain "." or ".."')
  const first = (...names: readonly string[]) => {
    const name = names.find(name => textIn(variables, name) !== undefined)
    const value = name === undefined ? undefined : textIn(variables, name)?.trim()
    // Such a value would fail as a header, with an error that repeats it.
    if (value !== undefined && /[^ -~]/.test(value)) throw invalid(`${name} contains a line break or a character that is not ASCII`)
    return value
  }
  const [accessKeyId, secretAccessKey] = [first('AWS_ACCESS_KEY_ID'), first('AWS_SECRET_ACCESS_KEY')]
  if (accessKeyId === undefined || secretAccessKey === undefined)
    throw invalid(
      'S3 needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; for a profile or a role, "aws configure export-credentials --format env" prints them'
    )
  const region = first('AWS_REGION', 'AWS_DEFAULT_REGION') ?? 'us-east-1'
  if (!/^[\w-]+$/.test(region)) throw invalid('AWS_REGION is not a region: expected text like eu-central-1')
  const given = first(...endpointVariables)
  const endpoint = URL.parse(given ?? `https://s3.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`)
  if (endpoint === null || !/^https?:$/.test(endpoint.protocol) || endpoint.username !== '' || endpoint.password !== '')
    throw invalid('AWS_ENDPOINT_URL is not the address of a server: expected text like https://s3.example.org, without a login')
  const style = first('AWS_S3_FORCE_PATH_STYLE')?.toLowerCase()
  if (style !== undefined && !/^(true|false|1|0)$/.test(style)) throw invalid('AWS_S3_FORCE_PATH_STYLE takes true or false')
  // The certificate of AWS does not cover a name with dots.
  const isPathStyle = style === undefined ? given !== undefined || !/^[a-z\d-]+$/.test(bucket) : /^(true|1)$/.test(style)
  const base = endpoint.pathname.replace(/\/+$/, '')
  const bucketUrl = isPathStyle ? `${endpoint.origin}${base}/${bucket}` : `${endpoint.protocol}//${bucket}.${endpoint.host}${base}`
  if (!URL.canParse(bucketUrl)) throw invalid('a server without a host name needs AWS_S3_FORCE_PATH_STYLE=true')
  const prefix = folders.flatMap(folder => (folder === '' ? [] : `${folder}/`)).join('')
  return { bucket, bucketUrl, prefix, region, accessKeyId, secretAccessKey, sessionToken: first('AWS_SESSION_TOKEN') }
}
