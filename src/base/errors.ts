// All refusals in one place. Codes and texts are exactly etcd's, since clients match them.

/** gRPC status codes. */
export const StatusCode = {
  ok: 0,
  canceled: 1,
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  alreadyExists: 6,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  aborted: 10,
  outOfRange: 11,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  dataLoss: 15,
  unauthenticated: 16,
} as const;
export type StatusCode = (typeof StatusCode)[keyof typeof StatusCode];

/** Names of the codes in Go's gRPC. */
export const statusNames: readonly string[] = [
  "OK",
  "Canceled",
  "Unknown",
  "InvalidArgument",
  "DeadlineExceeded",
  "NotFound",
  "AlreadyExists",
  "PermissionDenied",
  "ResourceExhausted",
  "FailedPrecondition",
  "Aborted",
  "OutOfRange",
  "Unimplemented",
  "Internal",
  "Unavailable",
  "DataLoss",
  "Unauthenticated",
];

/** A refused request; the client receives `code` and `message` unchanged. */
export class EtcdError extends Error {
  override readonly name = "EtcdError";
  readonly code: StatusCode;

  constructor(code: StatusCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

// Refusals are ordinary answers: one shared object each, created without a stack trace.
function refusal(code: StatusCode, message: string): EtcdError {
  const limit = Error.stackTraceLimit;
  Error.stackTraceLimit = 0;
  const error = new EtcdError(code, message);
  Error.stackTraceLimit = limit;
  return error;
}

const { invalidArgument, notFound, failedPrecondition, outOfRange } = StatusCode;
const { resourceExhausted, unavailable, unknown, unimplemented, dataLoss } = StatusCode;

// Key-value.
export const errEmptyKey = refusal(invalidArgument, "etcdserver: key is not provided");
export const errKeyNotFound = refusal(invalidArgument, "etcdserver: key not found");
export const errValueProvided = refusal(invalidArgument, "etcdserver: value is provided");
export const errLeaseProvided = refusal(invalidArgument, "etcdserver: lease is provided");
export const errTooManyOps = refusal(
  invalidArgument,
  "etcdserver: too many operations in txn request",
);
export const errDuplicateKey = refusal(
  invalidArgument,
  "etcdserver: duplicate key given in txn request",
);
export const errInvalidSortOption = refusal(invalidArgument, "etcdserver: invalid sort option");
export const errCompacted = refusal(
  outOfRange,
  "etcdserver: mvcc: required revision has been compacted",
);
export const errFutureRevision = refusal(
  outOfRange,
  "etcdserver: mvcc: required revision is a future revision",
);
export const errNoSpace = refusal(resourceExhausted, "etcdserver: mvcc: database space exceeded");
export const errCorrupt = refusal(dataLoss, "etcdserver: corrupt cluster");
export const errRequestTooLarge = refusal(invalidArgument, "etcdserver: request is too large");
// Declared as RESOURCE_EXHAUSTED, but etcd returns it as UNKNOWN; clients see code 2.
export const errTooManyRequests = refusal(unknown, "etcdserver: too many requests");

// Leases.
export const errLeaseNotFound = refusal(notFound, "etcdserver: requested lease not found");
export const errLeaseExists = refusal(failedPrecondition, "etcdserver: lease already exists");
export const errLeaseTtlTooLarge = refusal(outOfRange, "etcdserver: too large lease TTL");

// Membership.
export const errMemberExists = refusal(failedPrecondition, "etcdserver: member ID already exist");
export const errPeerUrlExists = refusal(failedPrecondition, "etcdserver: Peer URLs already exists");
// Declared as FAILED_PRECONDITION, but etcd returns it as UNKNOWN.
export const errNotEnoughStarted = refusal(
  unknown,
  "etcdserver: re-configuration failed due to not enough started members",
);
export const errMemberBadUrls = refusal(
  invalidArgument,
  "etcdserver: given member URLs are invalid",
);
export const errMemberNotFound = refusal(notFound, "etcdserver: member not found");
export const errMemberNotLearner = refusal(
  failedPrecondition,
  "etcdserver: can only promote a learner member",
);
export const errLearnerNotReady = refusal(
  failedPrecondition,
  "etcdserver: can only promote a learner member which is in sync with leader",
);
export const errTooManyLearners = refusal(
  failedPrecondition,
  "etcdserver: too many learner members in cluster",
);
export const errUnhealthy = refusal(unavailable, "etcdserver: unhealthy cluster");
export const errBadLeaderTransferee = refusal(
  failedPrecondition,
  "etcdserver: bad leader transferee",
);
export const errTimeoutLeaderTransfer = refusal(
  unknown,
  "etcdserver: request timed out, leader transfer took too long",
);
/**
 * INVALID_ARGUMENT for an impossible change of several members; the text is ours, etcd has none.
 */
export const errImpossibleChange = (why: string): EtcdError =>
  refusal(invalidArgument, `etcdserver: impossible change of membership: ${why}`);

/** UNKNOWN, as etcd returns errors of its disk. */
export const errDefragmentFailed = (why: string): EtcdError =>
  refusal(unknown, `etcdserver: cannot defragment: ${why}`);

// Availability.
/** UNAVAILABLE as in etcd 3.5, so that its clients try another member; FAILED_PRECONDITION since 3.6. */
export const errLearnerRefuses = refusal(unavailable, "etcdserver: rpc not supported for learner");
/** The error of a method that is new in 3.7. It has only the newer code. */
export const errLearnerRefusesStream = refusal(
  failedPrecondition,
  "etcdserver: rpc not supported for learner",
);
/** Clients use Range instead if they get this code. */
export const errStreamOrder = refusal(
  unimplemented,
  "RangeStream does not support custom sort orders",
);
export const errStreamFilter = refusal(
  unimplemented,
  "RangeStream does not support revision filters",
);
export const errNoLeader = refusal(unavailable, "etcdserver: no leader");
export const errNotLeader = refusal(failedPrecondition, "etcdserver: not leader");
export const errLeaderChanged = refusal(unavailable, "etcdserver: leader changed");
export const errStopped = refusal(unavailable, "etcdserver: server stopped");
export const errTimeout = refusal(unavailable, "etcdserver: request timed out");
export const errTimeoutLeaderFail = refusal(
  unavailable,
  "etcdserver: request timed out, possibly due to previous leader failure",
);
export const errTimeoutConnectionLost = refusal(
  unavailable,
  "etcdserver: request timed out, possibly due to connection lost",
);

/** The text of Go's contexts, which clients know. */
export const errDeadlineExceeded = refusal(
  StatusCode.deadlineExceeded,
  "context deadline exceeded",
);
export const errCanceled = refusal(StatusCode.canceled, "etcdserver: request canceled");

// Reasons for cancelled watches; etcd sends them without its usual prefix.
export const reasonEmptyRange = "mvcc: watcher range is empty";
export const reasonDuplicateId = "mvcc: duplicate watch ID provided on the WatchStream";
/** Not in etcd, which has no such limit. */
export const reasonTooManyWatchers = "etcdserver: too many watchers";

// Locks and elections. etcd returns all errors within these services as UNKNOWN.
export const errElectionNotLeader = refusal(unknown, "election: not leader");
export const errElectionNoLeader = refusal(unknown, "election: no leader");
export const errMutexExpired = refusal(unknown, "mutex: session is expired");
/** The text is ours: etcd lets such a candidate win. */
export const errElectionExpired = refusal(unknown, "election: session is expired");
export const errNoLeaderKey = refusal(unknown, '"leader" field must be provided');
/** UNKNOWN with the text of the inner refusal. */
export const errInside = (error: EtcdError): EtcdError => refusal(unknown, error.message);

// Users and roles.
export const errRootUserNotExist = refusal(
  failedPrecondition,
  "etcdserver: root user does not exist",
);
export const errUserEmpty = refusal(invalidArgument, "etcdserver: user name is empty");
export const errUserNotFound = refusal(failedPrecondition, "etcdserver: user name not found");
export const errRoleEmpty = refusal(invalidArgument, "etcdserver: role name is empty");
export const errRoleNotFound = refusal(failedPrecondition, "etcdserver: role name not found");
export const errPermissionNotGiven = refusal(invalidArgument, "etcdserver: permission not given");
export const errInvalidAuthManagement = refusal(
  invalidArgument,
  "etcdserver: invalid auth management",
);
export const errAuthNotEnabled = refusal(
  failedPrecondition,
  "etcdserver: authentication is not enabled",
);
export const errRootRoleNotExist = refusal(
  failedPrecondition,
  "etcdserver: root user does not have root role",
);
export const errUserAlreadyExist = refusal(
  failedPrecondition,
  "etcdserver: user name already exists",
);
export const errRoleAlreadyExist = refusal(
  failedPrecondition,
  "etcdserver: role name already exists",
);
export const errRoleNotGranted = refusal(
  failedPrecondition,
  "etcdserver: role is not granted to the user",
);
export const errPermissionNotGranted = refusal(
  failedPrecondition,
  "etcdserver: permission is not granted to the role",
);
export const errPermissionDenied = refusal(
  StatusCode.permissionDenied,
  "etcdserver: permission denied",
);
export const errAuthFailed = refusal(
  invalidArgument,
  "etcdserver: authentication failed, invalid user ID or password",
);
/** UNKNOWN and without the usual prefix, as in etcd. */
export const errNoPasswordUser = refusal(
  unknown,
  "auth: authentication failed, password was given for no password user",
);
/** UNKNOWN, as etcd returns bcrypt's errors. */
export const errPasswordTooLong = refusal(unknown, "bcrypt: password length exceeds 72 bytes");
/** The text is ours: this member has no key for signing tokens. */
export const errAuthUnsigned = refusal(
  failedPrecondition,
  "etcdserver: this member can only verify tokens",
);
export const errInvalidAuthToken = refusal(
  StatusCode.unauthenticated,
  "etcdserver: invalid auth token",
);
export const errAuthOldRevision = refusal(
  invalidArgument,
  "etcdserver: revision of auth store is old",
);
/** The text is ours: etcd's store takes longer keys. */
export const errAuthNameTooLong = refusal(
  invalidArgument,
  "etcdserver: name of a user or role is too long",
);

// Downgrades
export const errDowngradeVersionFormat = refusal(
  invalidArgument,
  "etcdserver: wrong downgrade target version format",
);
export const errDowngradeTarget = refusal(
  invalidArgument,
  "etcdserver: invalid downgrade target version",
);
export const errNoDowngrade = refusal(failedPrecondition, "etcdserver: no inflight downgrade job");
export const errDowngradeAction = refusal(unknown, "etcdserver: unknown method");
export const errDowngradeUnderWay = refusal(
  failedPrecondition,
  "etcdserver: cluster has a downgrade job in progress",
);

// Maintenance. The texts are ours: etcd's process exits for an unknown alarm, and etcd has no limit
// of alarms.
export const errUnknownAlarm = refusal(invalidArgument, "etcdserver: unknown alarm or action");
export const errTooManyAlarms = refusal(resourceExhausted, "etcdserver: too many alarms");
/**
 * UNAVAILABLE; the text is ours: the store had to grow, which released the state that was being
 * sent.
 */
export const errBackupCut = refusal(unavailable, "etcdserver: snapshot cut off, ask again");

// Health service.
export const errUnknownService = refusal(notFound, "unknown service");

/** UNIMPLEMENTED for a method of a known service. */
export const errUnknownMethod = (service: string, method: string): EtcdError =>
  refusal(unimplemented, `unknown method ${method} for service ${service}`);
/** UNIMPLEMENTED for a service that is not served. */
export const errServiceNotServed = (service: string): EtcdError =>
  refusal(unimplemented, `unknown service ${service}`);
/** RESOURCE_EXHAUSTED: a gRPC message above the receive limit; sizes in bytes. */
export const errMessageTooLarge = (size: number, sizeMax: number): EtcdError =>
  refusal(resourceExhausted, `grpc: received message larger than max (${size} vs. ${sizeMax})`);
/** RESOURCE_EXHAUSTED: an answer above the send limit; sizes in bytes. */
export const errResponseTooLarge = (size: number, sizeMax: number): EtcdError =>
  refusal(
    resourceExhausted,
    `grpc: trying to send message larger than max (${size} vs. ${sizeMax})`,
  );
/** INTERNAL: the request bytes are not a message of the expected type. */
export const errMalformed = (why: string): EtcdError =>
  refusal(StatusCode.internal, `grpc: error unmarshalling request: ${why}`);
