// The fields of the HTTP API's documents that the console uses. See protocol/api.

import type { ReceivedShare } from "./people.js";

export type { ReceivedShare };
export type PageOf<Field extends string, Row> = Record<Field, Row[]> & { next: string | null };
export type DisplayNames = { display_names?: Record<string, string> };
export type Tags = Record<string, string>;

export interface User {
  name: string;
  role: "admin" | "user";
  restricted: boolean;
  display_name?: string;
  disabled_by?: "administrator" | "provider";
  created: string;
}

export interface Quota {
  user: string;
  quota_bytes: number | null;
  quota_buckets: number | null;
  buckets: number;
  bytes: number;
  object_bytes: number;
  part_bytes: number;
  pin_bytes: number;
  upload_bytes: number;
  history_bytes?: number;
  counting: boolean;
}

export interface Token {
  id: string;
  user: string;
  label: string;
  created: string;
  expires: string | null;
  expired: boolean;
  access_key?: string;
  device?: boolean;
  login?: boolean;
  /** `own-files`, `bucket:NAME`, `metrics` or `admin`. */
  scope?: string;
  made_by?: string;
}

export interface NewToken {
  user: string;
  label: string;
  expires_in_ms?: number;
  admin?: boolean;
  bucket?: string;
  metrics?: boolean;
}

export interface Grant {
  bucket: string;
  user: string;
  access: "read" | "write";
}

export interface AuditRecord {
  id: string;
  time: string;
  user: string | null;
  token: string | null;
  action: string;
  detail: string;
}

export interface BucketSettings {
  owner?: string;
  keep_versions?: number;
  keep_deleted_ms?: number;
  quota_bytes?: number;
  quota_objects?: number;
  class?: string;
  index_contents?: boolean;
  thin_history?: boolean;
  private?: boolean;
}

export interface ClassPreview {
  class: string;
  overhead: number;
  peers_tolerated: number | null;
  refusal: string | null;
  summary: string;
}

export interface Conversion {
  pending_versions: number;
  pending_bytes: number;
  scanning: boolean;
  waiting_for: string | null;
}

export interface Bucket {
  name: string;
  owner: string;
  access: "read" | "write" | "manage";
  /** Set by `openPlace` if `access` comes from this share, and has the limits of one. */
  share?: ReceivedShare;
  class: string;
  conversion?: Conversion;
  public: boolean;
  public_read: boolean;
  public_access: boolean;
  public_folders?: string[];
  policy: boolean;
  website: boolean;
  index_contents?: boolean;
  thin_history?: boolean;
  /** Unless this is true, unrestricted users can read the bucket. */
  private?: boolean;
  home?: boolean;
  counted_bytes?: number;
  scanning: boolean;
  /** Empty if the bucket's policy hides it. */
  versioning: "native" | "unversioned" | "enabled" | "suspended" | "";
  object_lock: boolean;
  default_retention: { mode: string; days: number } | null;
  active_lifecycle_rules: number;
  lifecycle?: LifecycleRule[];
  objects: number;
  bytes: number;
  versions: number;
  keep_deleted_ms?: number;
  trash_period_ms?: number;
  keep_versions: number | null;
  quota_bytes: number | null;
  quota_objects: number | null;
}

export interface LifecycleRule {
  id: string;
  enabled: boolean;
  scope: string;
  actions: string[];
}

export interface NotificationRule {
  Id?: string;
  QueueArn: string;
  Events: string[];
  Filter?: { Key: { FilterRules: { Name: string; Value: string }[] } };
}

export interface CorsRule {
  ID?: string;
  AllowedOrigins: string[];
  AllowedMethods: string[];
  AllowedHeaders?: string[];
  ExposeHeaders?: string[];
}

export interface Statement {
  Sid?: string;
  Effect: string;
  [field: string]: unknown;
}

export interface Documents {
  lifecycle: { Rules: { ID?: string; [field: string]: unknown }[] };
  cors: { CORSRules: CorsRule[] };
  notification: { QueueConfigurations: NotificationRule[] };
  "object-lock": {
    ObjectLockEnabled: "Enabled";
    Rule?: { DefaultRetention: { Mode: string; Days?: number; Years?: number } };
  };
  policy: { Statement: Statement | Statement[] };
  "public-access-block": Record<string, boolean>;
  website: {
    IndexDocument?: { Suffix: string };
    ErrorDocument?: { Key: string };
    RoutingRules?: unknown[];
    RedirectAllRequestsTo?: { HostName: string };
  };
}

export interface Listener {
  scheme: string;
  address: string;
  port: number;
  domains: string[];
}

export interface Listeners {
  s3: Listener | null;
  website: Listener | null;
}

export interface ObjectName {
  /** The id of the cluster that published it, unless that is this one. The console adds this. */
  origin?: string;
  bucket: string;
  key: string;
}

interface ObjectFields extends ObjectName {
  size: number;
  content_type: string;
  owner: string;
  tags: Tags;
  modified: string;
}

export interface StoredObject extends ObjectFields {
  cid: string | null;
  version: string;
  public: boolean;
  public_bucket?: boolean;
  public_read?: boolean;
  public_policy?: boolean;
  customer_key?: boolean;
  public_cid?: boolean;
  retention?: { mode: string; until: string };
  legal_hold?: boolean;
  metadata?: Record<string, string>;
  current: boolean;
  deleted: boolean;
}

export interface Pin {
  cid: string;
  size: number;
  owner: string;
  modified: string;
  public: boolean;
  public_cid?: boolean;
}

export interface NamedOrigin {
  /** A friend's local name, or else the id. */
  cluster: string;
  cluster_id: string;
}

export interface RemoteCatalog extends NamedOrigin {
  warning: string | null;
}

export interface Listing extends PageOf<"objects", StoredObject> {
  prefixes: string[];
  /** Set by `listObjects` for another cluster's folder. */
  catalog?: RemoteCatalog;
}

export interface Mark {
  part: "bucket" | "key" | "tag_name" | "tag_value" | "content_type";
  tag?: string;
  start: number;
  end: number;
}

export interface Hit extends ObjectFields {
  cid: string;
  cluster: string;
  cluster_id: string;
  age_ms: number | null;
  last_heard?: string;
  marks: Mark[];
  snippet?: Snippet | null;
  /** The places that have this content, starting with the hit's own. */
  holders?: Holder[];
  match?: "name" | "text" | "forms" | "typo" | "partial" | "type";
  /** The words that a partial match lacks. */
  missing?: string[];
  folder?: boolean;
  /** The date that the file view shows. */
  file_time?: string;
}

export interface Holder extends ObjectName {
  cluster_id: string;
  friend: string | null;
  local: boolean;
}

export interface Snippet {
  text: string;
  marks: { start: number; end: number }[];
  page: number | null;
}

export interface Coverage {
  pending: number;
  indexed_buckets: number;
  unindexed_buckets: number;
  building: boolean;
  unasked_clusters: number;
  skipped: number;
  truncated: number;
}

export interface Indexing {
  indexed: number;
  pending: number;
  skipped: number;
  building: boolean;
}

export interface TextStatus {
  state: "off" | "pending" | "indexed" | "skipped";
  reason?: string;
  message?: string;
  truncated: boolean;
}

export type UnreadableScope = { bucket: string; homes: string; key?: string };

export interface UnreadableFile extends ObjectName {
  message: string;
  can_retry: boolean;
}

export interface UnreadableFiles extends PageOf<"files", UnreadableFile> {
  building: boolean;
}

export type CatalogState =
  | "searched"
  | "building"
  | "unreachable"
  | "too_large"
  | "cut_off"
  | "asked"
  | "unanswered"
  | "passed_over";

export interface ClusterName {
  id: string;
  name: string;
}

export interface SearchedCluster extends ClusterName {
  age_ms: number | null;
  state: CatalogState;
}

export interface SearchResults extends PageOf<"hits", Hit> {
  clusters: SearchedCluster[];
  total: number;
  total_is_lower_bound?: boolean;
  took_ms: number;
  contents?: Coverage;
  /** Explains a part of the query that was not taken as the user may have meant it. */
  notice?: string;
  /** How many other people's homes an administrator's search left out. */
  other_homes?: number;
}

export interface Catalogs {
  own: ClusterName;
  clusters: (SearchedCluster & { peers: number; entries: number })[];
}

export interface Status {
  time_ms: number;
  peer_id: string;
  leader: string | null;
  replicas: number;
  health: Health;
  capacity: Capacity | null;
  repair: Repair;
  peers: Peer[];
  peer_details?: Record<string, Partial<PeerDetails>>;
  /** By peer id. */
  attendance: Record<string, Attendance>;
  safety?: Safety | null;
  findings?: Finding[] | null;
}

export interface Attendance {
  part_time: boolean;
  /** Whether it has been off for longer than a part-time machine may be. */
  overdue: boolean;
  nights_off: number;
}

export interface FileHolders {
  blocks: number;
  /** Whether only the beginning of the file was checked. */
  partial: boolean;
  unreadable_blocks: number;
  /** How many of the confirmed holders can be lost at once. */
  failures_tolerated: number;
  zones_tolerated: number;
  holders: FileHolder[];
}

export interface FileHolder {
  peer_id: string;
  name: string;
  zone: string;
  blocks: number;
  /** False if the machine is off. `blocks` is then what placement assigns to it. */
  confirmed: boolean;
}

export interface Finding {
  check: string;
  severity: string;
  subject: string;
  peer_id?: string | null;
  since_ms: number | null;
  message: string;
  remedy: string | null;
}

export interface Safety {
  state: string;
  summary: string;
  failures_tolerated: number;
  single_copies: boolean;
  settled: boolean;
  complete: boolean;
}

export interface PeerDetails {
  witness: boolean;
  endpoint: string | null;
  certificates: { kind: "file" | "root" | "peer" | "acme"; domain: string }[];
  tls_names: string[];
  acme_domain: string | null;
}

export interface Endpoints {
  url: string | null;
  ca_fingerprint: string | null;
  peers: { peer_id: string; name: string; url: string | null }[];
}

export interface ClusterOptions {
  url: string | null;
  degraded_writes: boolean;
  wait_for_zones: boolean;
  list_people?: boolean;
  audience: Audience;
  audience_pending?: boolean;
}

export interface FsckPage extends PageOf<"problems", { state: string }> {
  checked: number;
  unreachable_peers: string[];
}

export interface Capacity {
  state: "available" | "reduced" | "full";
  replicas: number;
  usable_bytes: number;
  free_bytes: number;
  limited_by: string[];
}

export interface Health {
  lost_objects: number;
  state: "healthy" | "degraded" | "unavailable";
  summary: string;
  quorum: boolean;
  voters: number;
  voters_online: number;
  peers: number;
  peers_online: number;
}

export interface Peer {
  peer_id: string;
  name: string;
  zone: string;
  capacity: number;
  used: number;
  state: "alive" | "suspect" | "dead" | "draining";
  raft: "voter" | "learner";
  drained: boolean;
  reachable: boolean;
  repair: Repair | null;
  stats: PeerStats | null;
}

export interface PeerStats {
  version: string;
  uptime_s: number;
  requests_per_s: number;
  peer_requests_per_s: number;
  bytes_in_per_s: number;
  bytes_out_per_s: number;
  queue_depth: number;
  jobs_failed: number;
  jobs_stolen: number;
  cache_hit_rate: number | null;
  logical_bytes: number | null;
  stored_bytes: number | null;
  compresses: boolean;
  missing_bytes: number;
  disks: Disk[];
  links: Link[];
}

export interface Disk {
  path: string;
  state:
    "online" | "full" | "draining" | "drained" | "failed" | "missing" | "read_only" | "unknown";
  error: string | null;
  used_bytes: number;
  free_bytes: number | null;
}

export interface Link {
  peer_id: string;
  relayed: boolean;
  relay: string | null;
  rtt_ms: number | null;
}

export interface Repair {
  blocks_missing_copies: number;
  bytes_missing: number;
  rate_bytes_per_s: number;
  left_ms: number | null;
  copies_given_up: number;
  is_more: boolean;
  scrub: Scrub;
}

export interface Scrub {
  passes: number;
  done_millionths: number;
  left_ms: number;
  rate_bytes_per_s: number;
  bytes: number;
  blocks_corrupt: number;
  blocks_repaired: number;
}

export interface ClusterSettings {
  replicas: number;
  grace_ms: number;
  timeouts: "lan" | "wan";
  gc_paused: boolean;
  feature_level: number;
  latest_feature_level: number;
  members: MemberVersion[];
}

export interface MemberVersion {
  peer_id: string;
  name: string;
  version: string | null;
  feature_level: number | null;
}

export interface Invite {
  id: string;
  label: string;
  expires: string;
}

export interface JoinTicket {
  id: string;
  ticket: string;
  expires: string;
  /** Whether any member encrypts its data. The console adds this. */
  needsKey: boolean;
}

export interface Lock {
  name: string;
  owner: string;
  fence: number;
  waiting: number;
}

export type Audience = "everyone" | "friends";

export interface Connectivity {
  state: "direct" | "relayed" | "unreachable" | "unknown";
  relays: string[];
  advice: string | null;
}

export type Friend = ClusterName & Connectivity;

export interface Friends {
  audience: Audience;
  own: Connectivity;
  friends: Friend[];
  /** The public name or IP address that an administrator gave for this cluster. */
  address?: string | null;
}

export interface Follow extends NamedOrigin {
  id: string;
  /** `BUCKET/PREFIX` at the origin. */
  from: string;
  /** `BUCKET/PREFIX` in this cluster. */
  to: string;
  user: string;
  publish: boolean;
  max_bytes: number;
  used_bytes: number;
  state:
    | "checking"
    | "up_to_date"
    | "behind"
    | "needs_consent"
    | "over_limit"
    | "origin_silent"
    | "failed";
  message: string;
  files: number;
  pending: number;
  local_edits: number;
  /** Adopted files that wait for approval to be published. */
  unapproved?: number;
}
