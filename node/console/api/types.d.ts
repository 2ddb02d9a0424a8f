// The console's names for the documents of the HTTP API, and the fields that it adds to them.

import type { ReceivedShare } from "./people.js";
import type { components } from "./schemas.js";

type Schemas = components["schemas"];

/** The fields that a peer omits while they are false or empty. */
type Omittable = boolean | unknown[] | undefined;

/** OpenAPI also calls a field optional if it has a default, although a peer always sends it. */
type Received<T> = T extends (infer Item)[]
  ? Received<Item>[]
  : T extends object
    ? { [K in keyof T as T[K] extends Omittable ? never : K]-?: Received<T[K]> } & {
        [K in keyof T as T[K] extends Omittable ? K : never]: Received<T[K]>;
      }
    : T;

/** A document. `Narrowed` has the fields of which the console knows more than their schema says. */
type Schema<
  Name extends keyof Schemas,
  Narrowed extends { [K in keyof Narrowed]: K extends keyof Schemas[Name] ? unknown : never } = {},
> = keyof Narrowed extends never
  ? Received<Schemas[Name]>
  : Omit<Received<Schemas[Name]>, keyof Narrowed> & Narrowed;

export type { ReceivedShare };
export type PageOf<Field extends string, Row> = Record<Field, Row[]> & { next: string | null };
export type DisplayNames = { display_names?: Record<string, string> };
export type Tags = Record<string, string>;

export type User = Schema<"UserDetails">;
export type Account = Schema<"Account", { groups: string[] }>;
export type Invitation = Schema<"Invitation">;
export type BrowserSession = Schema<"SignedInBrowser">;
export type Group = Schema<"Group">;
export type Given = Schema<"GivenShare">;
export type Quota = Schema<"QuotaReport">;
export type Token = Schema<"TokenDetails">;
export type Grant = Schema<"Grant">;
export type AuditRecord = Schema<"AuditRecord">;

export type OidcOffer = Schema<"OidcOffer">;
export type GroupMapping = Schema<"OidcGroupMapping">;
export type OidcProvider = Schema<"OidcProviderInfo">;
export type OidcSettings = Schema<
  "OidcSettings",
  { warnings: { message: string; remedy: string }[] }
>;
export type OidcIdentity = Schema<"OidcIdentity">;

export type ClassPreview = Schema<"ClassPreview">;
export type Conversion = Schema<"Conversion">;
export type LifecycleRule = Schema<"LifecycleRuleInfo">;
export type Listener = Schema<"Listener">;
export type Listeners = Schema<"Listeners">;
export type Share = Schema<"ShareInfo">;
export type WebhookStatus = Schema<"WebhookStatus">;
export type Photo = Schema<"Photo">;
export type TrashEntry = Schema<"TrashEntry", { deletion?: string; deleted_folder?: string }>;
export type FolderName = Schema<"FolderName">;
export type MergeRule = Schema<"MergeRule">;
export type RefusedFile = Schema<"RefusedFile">;
export type FolderOperation = Schema<
  "FolderOperation",
  { op: "move" | "copy" | "delete" | "restore" | "purge" }
>;
export type ActivityRow = Schema<"ActivityRow">;

export type Mark = Schema<"Mark">;
export type Snippet = Schema<"Snippet">;
export type Coverage = Schema<"ContentCoverage">;
export type Indexing = Schema<"Indexing">;
export type TextStatus = Schema<
  "TextInfo",
  { truncated: boolean; reason?: string; message?: string }
>;
export type CatalogState = Schema<"SearchState">;
export type SearchedCluster = Schema<"Searched">;
export type Catalogs = Schema<"Clusters">;
export type UnreadableFile = Schema<"UnreadableFile">;
export type UnreadableFiles = Schema<"UnreadablePage">;

export type Status = Schema<"DetailedStatus", { peers: Peer[] }>;
export type Attendance = Schema<"MemberAttendance">;
export type FileHolders = Schema<"FileHolders", { holders: FileHolder[] }>;
export type FileHolder = Schema<"FileHolder">;
export type Finding = Schema<"Finding">;
export type Safety = Schema<"Safety">;
export type PeerDetails = Schema<"PeerDetails">;
export type Endpoints = Required<Pick<Schema<"Endpoints">, "url" | "ca_fingerprint" | "peers">>;
export type ClusterOptions = Schema<
  "ClusterOptions",
  { degraded_writes: boolean; wait_for_zones: boolean }
>;
export type FsckPage = Schema<"FsckPage">;
export type Capacity = Schema<"Capacity">;
export type Health = Schema<"Health">;
export type Peer = Schema<"PeerStatus", { stats: PeerStats | null }>;
export type PeerStats = Schema<"PeerStats", { disks: Disk[] }>;
export type Disk = Schema<"DiskStatus">;
export type Link = Schema<"Link">;
export type Repair = Schema<"RepairStatus">;
export type Scrub = Schema<"ScrubProgress">;
export type ClusterSettings = Schema<"ClusterSettings">;
export type MemberVersion = Schema<"MemberVersion">;
export type Invite = Schema<"Invite">;
export type Lock = Schema<"Lock", { owner: string }>;
export type AlertReceiver = Schema<"AlertReceiver">;

export type Audience = Schema<"Audience">;
export type Connectivity = Schema<"Connectivity">;
export type Friend = Schema<"FriendInfo">;
export type Friends = Schema<"FriendList">;
export type Follow = Schema<"FollowInfo">;

export type NewToken = Pick<Token, "user" | "label"> & Partial<Schema<"NewToken">>;
export type BucketSettings = Partial<Schema<"BucketUpdate">>;
export type ProviderChanges = Partial<
  Omit<OidcProvider, "has_client_secret"> & { client_secret: string; discover_scopes: boolean }
>;

export type Bucket = Schema<
  "BucketReport",
  {
    access: "read" | "write" | "manage";
    /** Empty if the bucket's policy hides it. */
    versioning: "native" | "unversioned" | "enabled" | "suspended" | "";
    website: boolean;
    trash_period_ms?: number;
    counted_bytes?: number;
  }
> & {
  /** Set by `openPlace` if `access` comes from this share, and has the limits of one. */
  share?: ReceivedShare;
};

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

export interface ObjectName {
  /** The id of the cluster that published it, unless that is this one. The console adds this. */
  origin?: string;
  bucket: string;
  key: string;
}

type Named = { bucket: string; key: string };
export type StoredObject = Schema<
  "ObjectInfo",
  Named & { version: string; retention?: Schema<"RetentionInfo"> }
> &
  ObjectName;
export type Pin = Schema<"ObjectInfo", { cid: string }>;
export type Listing = Schema<"ObjectInfoList", { objects: StoredObject[] }> & {
  /** Set by `listObjects` for another cluster's folder. */
  catalog?: RemoteCatalog;
};

export type NamedOrigin = Pick<Follow, "cluster" | "cluster_id">;
export type RemoteCatalog = NamedOrigin & Pick<Schema<"RemoteListing">, "warning">;
export type ClusterName = Pick<SearchedCluster, "id" | "name">;
export type Holder = Schema<"Holder"> & ObjectName;
export type Hit = Schema<"SearchHit", { marks: Mark[] }> & ObjectName;
export type SearchResults = Schema<
  "SearchPage",
  {
    hits: Hit[];
    clusters_total?: number;
    contents?: Coverage;
    notice?: string;
    other_homes?: number;
  }
>;
export type UnreadableScope = { bucket: string; homes: string; key?: string };

export type JoinTicket = Schema<"Invited"> & {
  /** Whether any member encrypts its data. The console adds this. */
  needsKey: boolean;
};
