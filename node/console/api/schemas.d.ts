// Generated from /openapi.json by testnet/browser/support/api-types.js. Do not edit.

export interface components {
  schemas: {
    Account: components["schemas"]["UserDetails"] & {
      groups?: string[];
      invitation_expires?: string | null;
      password_changed?: string | null;
    };
    ActivityRow: {
      added: number;
      changed: number;
      deleted: number;
      ended: string;
      example: string;
      files: number;
      id: string;
      renamed: number;
      started: string;
      user?: string | null;
    };
    AlertReceiver: {
      error?: string | null;
      format: string;
      id: string;
      label: string;
      notice?: string | null;
      tests?: components["schemas"]["AlertTest"][];
    };
    AlertTest: {
      is_sent?: boolean | null;
      machine: string;
      reason?: string | null;
    };
    Attendance: {
      [key: string]: components["schemas"]["MemberAttendance"];
    };
    Audience: "everyone" | "friends";
    AuditRecord: {
      action: string;
      detail: string;
      id: string;
      time: string;
      token?: string | null;
      user?: string | null;
    };
    BucketReport: {
      access?: string;
      active_lifecycle_rules?: number;
      bytes: number;
      class?: string;
      conversion?: components["schemas"]["Conversion"] | null;
      counted_bytes?: number | null;
      created: string;
      default_retention?: components["schemas"]["DefaultRetentionInfo"] | null;
      home?: boolean;
      index_contents?: boolean;
      keep_deleted_ms?: number | null;
      keep_versions?: number | null;
      lifecycle?: components["schemas"]["LifecycleRuleInfo"][];
      name: string;
      object_lock?: boolean;
      objects: number;
      owner: string;
      policy?: boolean;
      private?: boolean;
      public?: boolean;
      public_access?: boolean;
      public_folders?: string[];
      public_read?: boolean;
      quota_bytes?: number | null;
      quota_objects?: number | null;
      scanning?: boolean;
      thin_history?: boolean;
      trash_period_ms?: number | null;
      versioning?: string;
      versions: number;
      website?: boolean;
    };
    BucketUpdate: {
      class?: string | null;
      home?: boolean;
      index_contents?: boolean | null;
      keep_deleted_ms?: number | null;
      keep_versions?: number | null;
      owner?: string | null;
      private?: boolean | null;
      quota_bytes?: number | null;
      quota_objects?: number | null;
      thin_history?: boolean | null;
    };
    Capacity: {
      coded?: components["schemas"]["CodedCapacity"][];
      free_bytes: number;
      limited_by: string[];
      raw_bytes: number;
      replicas: number;
      state: components["schemas"]["CapacityState"];
      summary: string;
      usable_bytes: number;
      writable_bytes: number;
    };
    CapacityState: "available" | "reduced" | "full";
    CertificateStatus: {
      domain?: string;
      expires_ms?: number;
      kind?: string;
      overdue_ms?: number;
    };
    ClassPreview: {
      class: string;
      overhead: number;
      peers_tolerated?: number | null;
      refusal?: string | null;
      summary: string;
      zones_tolerated?: number | null;
    };
    ClassStatus: {
      coded?: components["schemas"]["CodedClass"][];
      pending_bytes?: number;
      pending_versions?: number;
      waiting_for?: string | null;
    };
    ClusterOptions: {
      audience?: components["schemas"]["Audience"] | null;
      audience_pending?: boolean;
      degraded_writes?: boolean;
      hold_deliveries?: boolean;
      list_people?: boolean | null;
      url?: string | null;
      wait_for_zones?: boolean | null;
    };
    ClusterSettings: {
      feature_level: number;
      gc_paused: boolean;
      grace_ms: number;
      latest_feature_level: number;
      members: components["schemas"]["MemberVersion"][];
      recoveries: number;
      replicas: number;
      timeouts?: components["schemas"]["TimeoutPreset"];
    };
    Clusters: {
      clusters: components["schemas"]["KnownCluster"][];
      own: components["schemas"]["OwnCatalog"];
    };
    CodedCapacity: {
      class: string;
      free_bytes: number;
      usable_bytes: number;
    };
    CodedClass: {
      class?: string;
      peers_tolerated?: number;
      unmet?: string | null;
    };
    Connectivity: {
      advice?: string | null;
      relays: string[];
      state: components["schemas"]["Reach"];
      summary: string;
    };
    ContentCoverage: {
      building?: boolean;
      indexed_buckets?: number;
      pending?: number;
      skipped?: number;
      truncated?: number;
      unasked_clusters?: number;
      unindexed_buckets?: number;
    };
    Conversion: {
      pending_bytes?: number;
      pending_versions?: number;
      scanning?: boolean;
      waiting_for?: string | null;
    };
    CopyCount: {
      has_unreadable?: boolean;
      incomplete_files?: number;
      margin?: components["schemas"]["Margin"];
      night_backlog?: number;
      target?: components["schemas"]["Margin"];
      zone_backlog?: {
        [key: string]: number;
      };
    };
    CopyReport: {
      clock_ms?: number;
      stamp?: string;
      uploads?: components["schemas"]["UploadMargin"][];
    };
    DefaultRetentionInfo: {
      days: number;
      mode: string;
    };
    DetailedStatus: {
      attendance?: components["schemas"]["Attendance"];
      capacity?: components["schemas"]["Capacity"] | null;
      classes?: components["schemas"]["ClassStatus"];
      cluster_id: string;
      cluster_name: string;
      feature_level?: number;
      findings?: components["schemas"]["Finding"][] | null;
      gc_paused?: boolean;
      health: components["schemas"]["Health"];
      leader?: string | null;
      notes?: components["schemas"]["Finding"][];
      peer_details?: {
        [key: string]: components["schemas"]["PeerDetails"];
      };
      peer_id: string;
      peers: components["schemas"]["PeerStatus"][];
      repair: components["schemas"]["RepairStatus"];
      replicas: number;
      safety?: components["schemas"]["Safety"] | null;
      time_ms: number;
      timeouts?: components["schemas"]["TimeoutPreset"];
    };
    DiskErrors: {
      corrupt_blocks?: number;
      dropouts?: number;
      lost_writes?: number;
      read_errors?: number;
    };
    DiskState:
      "online" | "full" | "draining" | "drained" | "failed" | "missing" | "read_only" | "unknown";
    DiskStatus: {
      device?: number | null;
      error?: string | null;
      errors?: components["schemas"]["DiskErrors"] | null;
      free_bytes?: number | null;
      id?: string | null;
      path?: string;
      state?: components["schemas"]["DiskState"];
      total_bytes?: number | null;
      used_bytes?: number;
      weakness?: components["schemas"]["Weakness"] | null;
    };
    DropUsage: {
      bytes: number;
      files: number;
      max_bytes: number;
      max_files: number;
    };
    Endpoints: {
      ca_fingerprint?: string | null;
      cluster_id?: string;
      local_name?: string | null;
      peers?: components["schemas"]["PeerEndpoint"][];
      url?: string | null;
    };
    FileHolder: {
      blocks?: number;
      confirmed?: boolean;
      name?: string;
      peer_id?: string;
      zone?: string;
    };
    FileHolders: {
      blocks?: number;
      failures_tolerated?: number;
      holders?: components["schemas"]["FileHolder"][];
      partial?: boolean;
      peers_tolerated?: number;
      unreadable_blocks?: number;
      zones_tolerated?: number;
    };
    Finding: {
      check: string;
      message: string;
      peer_id?: string | null;
      remedy?: string | null;
      severity: components["schemas"]["Severity"];
      since_ms?: number | null;
      subject: string;
    };
    FolderName: {
      bucket: string;
      prefix: string;
    };
    FolderOperation: {
      can_undo: boolean;
      done: number;
      error?: components["schemas"]["Problem"] | null;
      files: components["schemas"]["OperationFile"][];
      folder: components["schemas"]["FolderName"];
      id?: string | null;
      next?: string | null;
      notices: string[];
      op: string;
      partial: boolean;
      refused: components["schemas"]["RefusedFile"][];
      refused_count: number;
      started: string;
      state: components["schemas"]["OperationState"];
      to?: components["schemas"]["FolderName"] | null;
      total: number;
      user: string;
    };
    FollowInfo: {
      cluster: string;
      cluster_id: string;
      delete?: boolean;
      deletions?: number;
      equal?: boolean;
      files: number;
      from: string;
      id: string;
      local_edits: number;
      max_bytes: number;
      message: string;
      pending: number;
      publish: boolean;
      state: components["schemas"]["FollowState"];
      to: string;
      unapproved?: number;
      used_bytes: number;
      user: string;
    };
    FollowState:
      | "up_to_date"
      | "behind"
      | "needs_consent"
      | "over_limit"
      | "origin_silent"
      | "failed"
      | "checking";
    FriendInfo: components["schemas"]["Connectivity"] & {
      audience: components["schemas"]["Audience"];
      id: string;
      name: string;
      seen?: components["schemas"]["LinkRecord"];
    };
    FriendList: {
      address?: string | null;
      audience: components["schemas"]["Audience"];
      friends: components["schemas"]["FriendInfo"][];
      own: components["schemas"]["Connectivity"];
    };
    FsckContent: {
      cid: string;
      key?: string | null;
      mtime?: string | null;
      size: number;
    };
    FsckPage: {
      checked: number;
      contents?: components["schemas"]["FsckContent"][] | null;
      next?: string | null;
      problems: components["schemas"]["FsckProblem"][];
      resting?: number;
      unreachable_peers: string[];
    };
    FsckProblem: {
      bucket?: string | null;
      cid: string;
      current: boolean;
      key?: string | null;
      lost_blocks: number;
      pinned_by?: string | null;
      size: number;
      state: components["schemas"]["FsckState"];
      unavailable_blocks: number;
      under_replicated_blocks: number;
      version?: string | null;
    };
    FsckState: "under_replicated" | "unavailable" | "lost";
    GivenShare: {
      active: boolean;
      bucket: string;
      giver: string;
      id: string;
      key: string;
      kind: string;
      recipient?: string | null;
    };
    Grant: {
      access: components["schemas"]["GrantAccess"];
      bucket: string;
      unrestricted?: boolean | null;
      user: string;
    };
    GrantAccess: "read" | "write";
    Group: {
      created: string;
      display_names?: {
        [key: string]: string;
      };
      member_count: number;
      members?: string[] | null;
      name: string;
    };
    Health: {
      failures_tolerated: number;
      lost_objects?: number;
      peers: number;
      peers_online: number;
      quorum: boolean;
      state: components["schemas"]["HealthState"];
      summary: string;
      voters: number;
      voters_online: number;
    };
    HealthState: "healthy" | "degraded" | "unavailable";
    Holder: {
      bucket: string;
      cluster: string;
      cluster_id: string;
      friend?: string | null;
      key: string;
      local: boolean;
    };
    Indexing: {
      building: boolean;
      indexed: number;
      pending: number;
      skipped: number;
    };
    Invitation: {
      expires: string;
      user: string;
    };
    Invite: {
      expires: string;
      id: string;
      label: string;
    };
    Invited: {
      expires: string;
      id: string;
      ticket: string;
    };
    KnownCluster: {
      age_ms?: number | null;
      contacts: string[];
      entries: number;
      held: number;
      id: string;
      name: string;
      peers: number;
      reachable: boolean;
      state: components["schemas"]["SearchState"];
    };
    LifecycleRuleInfo: {
      actions: string[];
      enabled: boolean;
      id: string;
      scope: string;
    };
    Link: {
      peer_id?: string;
      relay?: string | null;
      relayed?: boolean;
      rtt_ms?: number | null;
    };
    LinkRecord: {
      clock_offset_ms?: number | null;
      last_address?: string | null;
      lookup?: components["schemas"]["NameLookup"] | null;
      summary: string;
    };
    Listener: {
      address: string;
      domains: string[];
      port: number;
      scheme: string;
    };
    Listeners: {
      s3?: components["schemas"]["Listener"] | null;
      website?: components["schemas"]["Listener"] | null;
    };
    Lock: {
      fence?: number | null;
      name: string;
      owner?: string | null;
      waiting: number;
    };
    Margin: {
      peers: number;
      zones: number;
    };
    Mark: {
      end: number;
      part: components["schemas"]["Marked"];
      start: number;
      tag?: string | null;
    };
    Marked: "bucket" | "key" | "tag_name" | "tag_value" | "content_type";
    MemberAttendance: {
      nights_off?: number;
      overdue?: boolean;
      part_time?: boolean;
    };
    MemberVersion: {
      feature_level?: number | null;
      name: string;
      peer_id: string;
      version?: string | null;
    };
    MergeRule: "never" | "keep" | "replace" | "update";
    NameLookup: {
      addresses?: string[] | null;
      name: string;
      time: string;
    };
    NewToken: {
      admin?: boolean;
      bucket?: string | null;
      expires_in_ms?: number | null;
      label?: string;
      metrics?: boolean;
      user?: string | null;
    };
    NewerNames: {
      contents?: string;
      disks?: string[];
      file?: string;
    };
    ObjectInfo: components["schemas"]["ObjectStatus"] & {
      bucket?: string | null;
      cid?: string | null;
      content_type: string;
      current?: boolean;
      deleted?: boolean;
      key?: string | null;
      metadata?: {
        [key: string]: string;
      };
      modified: string;
      owner: string;
      public?: boolean;
      saved?: string | null;
      size: number;
      tags: {
        [key: string]: string;
      };
      version?: string | null;
    };
    ObjectInfoList: {
      next?: string | null;
      objects: components["schemas"]["ObjectInfo"][];
      prefixes: string[];
    };
    ObjectStatus: {
      customer_key?: boolean;
      legal_hold?: boolean;
      public_bucket?: boolean;
      public_cid?: boolean;
      public_policy?: boolean;
      public_read?: boolean;
      retention?: components["schemas"]["RetentionInfo"] | null;
    };
    OidcGroupMapping: {
      group: string;
      provider_group: string;
    };
    OidcIdentity: {
      can_link?: boolean;
      current: boolean;
      expires: string;
      issuer: string;
      renewal_error?: string | null;
      renews?: boolean;
      subject: string;
    };
    OidcOffer: {
      label?: string | null;
      url?: string | null;
    };
    OidcProviderInfo: {
      ask_consent?: boolean;
      ca_cert?: string | null;
      client_id: string;
      default_quota_bytes?: number | null;
      groups_claim: string;
      has_client_secret: boolean;
      issuer: string;
      label: string;
      lifetime_ms: number;
      mappings: components["schemas"]["OidcGroupMapping"][];
      name_claim: string;
      required_group?: string | null;
      scopes: string;
    };
    OidcRefusal: {
      detail: string;
      time: string;
    };
    OidcSettings: {
      earlier_issuers?: {
        [key: string]: string[];
      };
      last_refusal?: components["schemas"]["OidcRefusal"] | null;
      provider?: components["schemas"]["OidcProviderInfo"] | null;
      redirect_uri?: string | null;
      warnings?: components["schemas"]["OidcWarning"][];
    };
    OidcWarning: {
      accounts?: {
        [key: string]: string[];
      };
      message: string;
      remedy: string;
      subject?: string;
    };
    OperationFile: {
      key: string;
      object?: components["schemas"]["ObjectInfo"] | null;
      version?: string | null;
    };
    OperationState: "running" | "finished" | "stopped" | "failed";
    OwnCatalog: {
      entries: number;
      id: string;
      name: string;
      told: boolean;
    };
    Peer: {
      addrs: string[];
      capacity: number;
      drained?: boolean;
      name: string;
      peer_id: string;
      raft: string;
      resting?: boolean;
      state: string;
      used: number;
      zone: string;
    };
    PeerDetails: {
      acme_domain?: string | null;
      alert_ledger?: string | null;
      alert_problems?: {
        [key: string]: string;
      };
      broken_programs?: {
        [key: string]: string;
      };
      certificates?: components["schemas"]["CertificateStatus"][];
      copy_report?: components["schemas"]["CopyReport"] | null;
      data_dir?: components["schemas"]["DiskStatus"] | null;
      data_dir_errors?: components["schemas"]["DiskErrors"] | null;
      endpoint?: string | null;
      is_plain_by_default?: boolean;
      local_name?: string | null;
      local_name_problem?: string | null;
      machine?: string | null;
      newer_names?: {
        [key: string]: components["schemas"]["NewerNames"];
      };
      rescue_problems?: {
        [key: string]: string;
      };
      root_exposed_ms?: number | null;
      supported_level?: number | null;
      thumbnail_problems?: string[];
      timer_lag_ms?: number | null;
      tls_names?: string[];
      tls_problems?: string[];
      uncompared_disks?: string[];
      verified_stamp?: number | null;
      voters?: [number, string[]] | null;
      witness?: boolean;
    };
    PeerEndpoint: {
      name?: string;
      peer_id?: string;
      url?: string | null;
    };
    PeerStats: {
      bytes_in_per_s?: number;
      bytes_out_per_s?: number;
      cache_hit_rate?: number | null;
      compresses?: boolean;
      disk_free_bytes?: number | null;
      disk_total_bytes?: number | null;
      disks?: components["schemas"]["DiskStatus"][];
      errors_per_s?: number;
      jobs_failed?: number;
      jobs_given?: number;
      jobs_stolen?: number;
      links?: components["schemas"]["Link"][];
      logical_bytes?: number | null;
      lost_objects?: number;
      max_open_files?: number | null;
      memory_bytes?: number | null;
      missing_bytes?: number;
      open_files?: number | null;
      peer_requests_per_s?: number;
      queue_depth?: number;
      requests_per_s?: number;
      store_free_bytes?: number | null;
      store_used_bytes?: number | null;
      stored_bytes?: number | null;
      time_ms?: number;
      unreachable_peers?: string[];
      uptime_s?: number;
      version?: string;
    };
    PeerStatus: components["schemas"]["Peer"] & {
      clock_offset_ms?: number | null;
      reachable: boolean;
      repair?: components["schemas"]["RepairStatus"] | null;
      rtt_ms?: number | null;
      stats?: components["schemas"]["PeerStats"] | null;
    };
    Photo: {
      bucket: string;
      cid: string;
      content_type: string;
      key: string;
      kind: string;
      size: number;
      taken: string;
    };
    Problem: {
      detail: string;
      kind: string;
      retry_after_ms?: number | null;
      status: number;
      title: string;
      type: string;
    };
    QuotaReport: {
      buckets: number;
      bytes: number;
      counting: boolean;
      history_bytes?: number | null;
      object_bytes: number;
      part_bytes: number;
      pin_bytes: number;
      quota_buckets?: number | null;
      quota_bytes?: number | null;
      upload_bytes: number;
      user: string;
    };
    Reach: "direct" | "relayed" | "unreachable" | "unknown";
    RefusedFile: {
      error: components["schemas"]["Problem"];
      key: string;
    };
    RemoteListing: components["schemas"]["ObjectInfoList"] & {
      cluster: string;
      cluster_id: string;
      complete: boolean;
      warning?: string | null;
    };
    RepairStatus: {
      blocks_by_missing_copies?: number[];
      blocks_missing_copies: number;
      bytes_missing: number;
      copies_given_up?: number;
      is_more?: boolean;
      left_ms?: number | null;
      peers_away?: number;
      rate_bytes_per_s: number;
      scrub?: components["schemas"]["ScrubProgress"];
    };
    RetentionInfo: {
      mode: string;
      until: string;
    };
    Safety: {
      complete?: boolean;
      counted?: components["schemas"]["CopyCount"] | null;
      failures_tolerated?: number;
      settled?: boolean;
      single_copies?: boolean;
      state?: string;
      summary?: string;
      zones_tolerated?: number;
    };
    ScrubProgress: {
      blocks: number;
      blocks_corrupt: number;
      blocks_repaired: number;
      bytes: number;
      done_millionths: number;
      left_ms: number;
      passes: number;
      rate_bytes_per_s: number;
    };
    SearchHit: {
      age_ms?: number | null;
      bucket: string;
      cid: string;
      cluster: string;
      cluster_id: string;
      content_type: string;
      file_time?: string | null;
      folder?: boolean;
      holders?: components["schemas"]["Holder"][];
      key: string;
      last_heard?: string | null;
      marks?: components["schemas"]["Mark"][];
      match?: components["schemas"]["SearchMatch"] | null;
      missing?: string[];
      modified: string;
      owner: string;
      path?: string;
      score: number;
      size: number;
      snippet?: components["schemas"]["Snippet"] | null;
      tags: {
        [key: string]: string;
      };
    };
    SearchMatch: "name" | "text" | "forms" | "typo" | "partial" | "type";
    SearchPage: {
      clusters: components["schemas"]["Searched"][];
      clusters_total?: number;
      contents?: components["schemas"]["ContentCoverage"] | null;
      hits: components["schemas"]["SearchHit"][];
      next?: string | null;
      notice?: string | null;
      other_homes?: number;
      took_ms: number;
      total: number;
      total_is_lower_bound?: boolean;
    };
    SearchState:
      | "searched"
      | "building"
      | "unreachable"
      | "too_large"
      | "cut_off"
      | "asked"
      | "unanswered"
      | "passed_over";
    Searched: {
      age_ms?: number | null;
      id: string;
      local_name?: string | null;
      name: string;
      state: components["schemas"]["SearchState"];
    };
    Severity: "ok" | "unknown" | "warning" | "failure";
    ShareInfo: {
      bucket: string;
      created: string;
      creator: string;
      expires?: string | null;
      fixed?: boolean;
      id: string;
      key: string;
      kind: string;
      label: string;
      password: boolean;
      path?: string | null;
      state: string;
      upload?: components["schemas"]["DropUsage"] | null;
    };
    SignedInBrowser: {
      address?: string | null;
      client: string;
      created: string;
      current: boolean;
      expires: string;
      id: string;
      oidc?: boolean;
      token?: string | null;
      user: string;
    };
    Snippet: {
      marks: components["schemas"]["SnippetMark"][];
      page?: number | null;
      text: string;
    };
    SnippetMark: {
      end: number;
      start: number;
    };
    TextInfo: {
      message?: string | null;
      reason?: string | null;
      state: string;
      truncated?: boolean;
    };
    TimeoutPreset: "lan" | "wan";
    TokenDetails: {
      access_key?: string | null;
      created: string;
      device?: boolean;
      ends_with?: string | null;
      expired?: boolean;
      expires?: string | null;
      id: string;
      label: string;
      login?: boolean;
      made_by?: string | null;
      scope?: string | null;
      user: string;
    };
    TrashEntry: {
      content_type: string;
      deleted: string;
      deleted_by: string;
      deleted_folder?: string | null;
      deletion?: string | null;
      gains_readers?: boolean;
      key: string;
      left_ms?: number | null;
      marker: string;
      size: number;
      version?: string | null;
    };
    UnreadableFile: {
      bucket: string;
      can_retry: boolean;
      key: string;
      message: string;
      reason: string;
    };
    UnreadablePage: {
      building: boolean;
      files: components["schemas"]["UnreadableFile"][];
      next?: string | null;
    };
    UploadMargin: {
      margin: components["schemas"]["Margin"];
      until_ms: number;
    };
    UserDetails: {
      created: string;
      disabled_by?: string | null;
      display_name?: string | null;
      name: string;
      restricted?: boolean;
      role: string;
    };
    Weakness: "memory" | "fuse" | "network" | "no_journal" | "unknown";
    WebhookStatus: {
      backlog: number;
      batch_size: number;
      ca_cert?: string | null;
      delivered: number;
      dropped: number;
      error?: string | null;
      max_backlog: number;
      oldest_ms: number;
      rules: number;
      url: string;
    };
  };
  responses: never;
  parameters: never;
  requestBodies: never;
  headers: never;
  pathItems: never;
}
