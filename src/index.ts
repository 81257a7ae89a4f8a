/** The exports of the package: the typed client of the REST API, its types and its errors. */

// The declarations use these, and a project with an older target lacks them.
/// <reference lib="es2024" preserve="true" />
/// <reference lib="esnext.disposable" preserve="true" />

export type * from './api/call-options.ts'
export type * from './api/cluster-api.ts'
export type { ClusterApi as TypedClusterApi } from './api/cluster-api.ts'
export type * from './api/core.ts'
export type { AddedFile, AddOptions } from './api/json/add.ts'
export type { Alert, ConnectionGraph, Metric } from './api/json/monitoring.ts'
export type { PinPage } from './api/pin-page.ts'
export type * from './api/rights.ts'
export type { Block, FoundBlock, KuboOfPeer, MissingBlock, ReadBlocksOptions, WantedBlock } from './blocks/types.ts'
export type { ClientSettings } from './client/calls.ts'
export type { FileToAdd, NamedContent, Uploaded, UploadOptions, WaitOptions } from './client/client-calls.ts'
export type { Deployed, DeployOptions, DeployProgress } from './client/deploy.ts'
export type { CidInput, CidObject, Content, ContentStream } from './client/inputs.ts'
export { FlotillaClient } from './client/node-client.ts'
export type { FeedNews } from './client/resuming-feed.ts'
export type { UploadProgress } from './client/transport.ts'
export { ClusterError, type Fault, isFault } from './errors.ts'
export type { Abortable } from './runtime/lifetime.ts'
export { parseCid, parseMultiaddr, parsePeerId } from './text/codec.ts'
export { parseTarget } from './text/ipfs-path.ts'
export type * from './types.ts'
