/** The errors of etcd 3.4 to 3.6 (`api/v3rpc/rpctypes/error.go`), and some of gRPC itself and of proxies. */

export interface GrpcStatus {
  readonly code: number
  readonly message: string
}

const fromEtcd = (code: number, ...messages: string[]): GrpcStatus[] =>
  messages.map(message => ({ code, message: `etcdserver: ${message}` }))

export const spaceExceeded: GrpcStatus = { code: 8, message: 'etcdserver: mvcc: database space exceeded' }

/** etcd's source returns these only before it writes anything of a transaction. */
export const refusals: readonly GrpcStatus[] = [
  ...fromEtcd(3, 'key is not provided', 'too many operations in txn request', 'duplicate key given in txn request', 'request is too large'),
  ...fromEtcd(3, 'user name is empty', 'authentication failed, invalid user ID or password', 'revision of auth store is old'),
  ...fromEtcd(5, 'requested lease not found'),
  ...fromEtcd(7, 'permission denied'),
  ...fromEtcd(8, 'too many requests'),
  ...fromEtcd(9, 'not capable', 'rpc not supported for learner'),
  ...fromEtcd(11, 'mvcc: required revision has been compacted', 'mvcc: required revision is a future revision'),
  ...fromEtcd(14, 'no leader', 'not capable', 'rpc not supported for learner'),
  ...fromEtcd(15, 'corrupt cluster'),
  ...fromEtcd(16, 'invalid auth token'),
  { code: 8, message: 'grpc: received message larger than max (3000000 vs. 2097152)' }
]

/** These may follow a write, or are not meant for the transactions that peers send, so that they prove nothing. */
export const inconclusiveErrors: readonly GrpcStatus[] = [
  spaceExceeded,
  ...fromEtcd(1, 'request canceled', 'watch canceled'),
  ...fromEtcd(3, 'key not found', 'value is provided', 'lease is provided', 'invalid client api version', 'invalid sort option'),
  ...fromEtcd(3, 'given member URLs are invalid', 'role name is empty', 'permission not given', 'invalid auth management'),
  ...fromEtcd(3, 'wrong downgrade target version format', 'invalid downgrade target version'),
  ...fromEtcd(4, 'context deadline exceeded'),
  ...fromEtcd(5, 'member not found'),
  ...fromEtcd(9, 'lease already exists', 'not leader', 'bad leader transferee', 'cluster ID mismatch'),
  ...fromEtcd(9, 'member ID already exist', 'Peer URLs already exists', 're-configuration failed due to not enough started members'),
  ...fromEtcd(9, 'can only promote a learner member', 'can only promote a learner member which is in sync with leader'),
  ...fromEtcd(9, 'too many learner members in cluster', 'root user does not exist', 'root user does not have root role'),
  ...fromEtcd(9, 'user name already exists', 'user name not found', 'role name already exists', 'role name not found'),
  ...fromEtcd(9, 'role is not granted to the user', 'permission is not granted to the role', 'authentication is not enabled'),
  ...fromEtcd(9, 'cluster version not found during downgrade', 'cluster has a downgrade job in progress', 'no inflight downgrade job'),
  ...fromEtcd(11, 'too large lease TTL'),
  ...fromEtcd(14, 'leader changed', 'server stopped', 'unhealthy cluster', 'request timed out'),
  ...fromEtcd(14, 'request timed out, possibly due to previous leader failure', 'request timed out, possibly due to connection lost'),
  ...fromEtcd(14, 'request timed out, waiting for the applied index took too long'),
  { code: 2, message: 'raft proposal dropped' },
  { code: 7, message: 'RBAC: access denied' },
  { code: 8, message: 'grpc: trying to send message larger than max (3000000 vs. 2097152)' },
  { code: 10, message: 'an error of a later version' },
  { code: 13, message: 'stream terminated by RST_STREAM' }
]
