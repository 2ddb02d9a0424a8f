//! The request for each row. A `{placeholder}` names a fixture that `world.rs` creates.

use serde_json::{Value, json};

use super::accounts::PASSWORD;
use super::settings::{s3_documents, sample};
use super::table::Row;
use super::world::CONTENT_MARKER;

pub(super) const TAGS: &str =
    "<Tagging><TagSet><Tag><Key>topic</Key><Value>reef</Value></Tag></TagSet></Tagging>";
pub(super) const CORS: &str = "<CORSConfiguration><CORSRule><AllowedMethod>GET</AllowedMethod>\
    <AllowedOrigin>*</AllowedOrigin></CORSRule></CORSConfiguration>";
pub(super) const LIFECYCLE: &str = "<LifecycleConfiguration><Rule><Filter><Prefix>tmp/</Prefix>\
    </Filter><Status>Enabled</Status><Expiration><Days>30</Days></Expiration></Rule>\
    </LifecycleConfiguration>";

pub(super) fn versioning(status: &str) -> String {
    format!("<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>")
}

pub(super) fn follow_document(cluster: &str, to: &str) -> Value {
    json!({ "cluster": cluster, "from": "far", "to": to, "max_bytes": 1 << 20 })
}

#[derive(Debug, Default)]
pub(super) struct Template {
    pub(super) is_s3: bool,
    /// Whether it is an S3 browser upload to the bucket in `line`.
    pub(super) is_form: bool,
    /// "METHOD /path?query".
    pub(super) line: String,
    pub(super) headers: Vec<(&'static str, &'static str)>,
    pub(super) body: String,
    /// Text whose presence in the response means that the requested data was returned.
    pub(super) shows: &'static str,
}

impl Template {
    pub(super) fn is_read(&self) -> bool {
        ["GET ", "HEAD ", "OPTIONS ", "PROPFIND "]
            .iter()
            .any(|method| self.line.starts_with(method))
    }

    fn header(mut self, name: &'static str, value: &'static str) -> Self {
        self.headers.push((name, value));
        self
    }

    fn body(self, body: impl Into<String>) -> Self {
        Self { body: body.into(), ..self }
    }

    fn json(self, body: &Value) -> Self {
        self.header("content-type", "application/json").body(body.to_string())
    }

    fn shows(self, shows: &'static str) -> Self {
        Self { shows, ..self }
    }
}

fn send(line: impl Into<String>) -> Template {
    Template { line: line.into(), ..Template::default() }
}

pub(super) fn of(row: &Row) -> Template {
    let template = match (row.variant, row.is_s3()) {
        ("another's home", _) => create_home(row.operation),
        (_, true) => s3(row),
        (_, false) => native(row),
    };
    Template { is_s3: row.is_s3(), ..template }
}

/// Returns a request that would create the bucket `home-NAME` of a new user.
fn create_home(operation: &str) -> Template {
    match operation {
        "CreateBucket" => send("PUT /home-{user}"),
        "PUT /api/v1/buckets/{name}" => send("PUT /api/v1/buckets/home-{user}"),
        "MKCOL /dav/{path}" => send("MKCOL /dav/home-{user}"),
        "POST /api/v1/follows" => send(operation).json(&follow_document("{friend}", "home-{user}")),
        _ => send("PUT /api/v1/objects/home-{user}/a").body("a"),
    }
}

/// Returns the `bucket/key` template of the object that a row's variant targets.
fn object(variant: &str) -> &'static str {
    match variant {
        "public-read" | "out of the bucket, public-read" => "{bucket}/{acl}",
        "authenticated-read" => "{bucket}/{users_acl}",
        "public-read bucket" => "{listable}/seed",
        "authenticated-read bucket" => "{users_only}/seed",
        "public-read-write bucket" => "{writable}/seed",
        "missing key" => "{bucket}/{new}",
        "missing bucket" => "{new}/seed",
        "published" => "{bucket}/{published}",
        "published bucket" => "{published_bucket}/seed",
        _ => "{bucket}/{key}",
    }
}

fn s3(row: &Row) -> Template {
    let object = object(row.variant);
    let bucket = object.split('/').next().unwrap();
    let get = |query: &str, shows| send(format!("GET /{bucket}?{query}")).shows(shows);
    let get_object = |query: &str, shows| send(format!("GET /{object}?{query}")).shows(shows);
    let put = |query: &str, body: &str| send(format!("PUT /{{empty}}?{query}")).body(body);
    let copy = |line: &str, source| send(line).header("x-amz-copy-source", source);
    let upload = "/{bucket}/{multipart.key}?uploadId={multipart}";
    let part = "PUT /{bucket}/{multipart.key}?partNumber=2&uploadId={multipart}";
    match (row.operation, row.variant) {
        ("ListBuckets", _) => send("GET /").shows("{bucket}"),
        ("CreateBucket", "exists already") => send("PUT /{bucket}"),
        ("CreateBucket", _) => send("PUT /{new}"),
        ("DeleteBucket", _) => send("DELETE /{empty}"),
        ("HeadBucket", _) => send(format!("HEAD /{bucket}")),
        ("GetBucketLocation", _) => get("location=", "LocationConstraint"),
        ("GetBucketVersioning", _) => get("versioning=", "VersioningConfiguration"),
        ("PutBucketVersioning", _) => put("versioning=", &versioning("Enabled")),
        ("GetBucketAcl", _) => get("acl=", "FULL_CONTROL"),
        ("PutBucketAcl", "public-read-write") => put("acl=", "").header("x-amz-acl", row.variant),
        ("PutBucketAcl", _) => put("acl=", "").header("x-amz-acl", "public-read"),
        ("GetBucketTagging", _) => get("tagging=", "reef"),
        ("PutBucketTagging", _) => put("tagging=", &TAGS.replace("reef", "other")),
        ("DeleteBucketTagging", _) => send("DELETE /{configured}?tagging="),
        ("GetBucketLifecycleConfiguration", _) => get("lifecycle=", "tmp/"),
        ("PutBucketLifecycleConfiguration", _) => put("lifecycle=", LIFECYCLE),
        ("DeleteBucketLifecycle", _) => send("DELETE /{configured}?lifecycle="),
        ("GetBucketCors", _) => get("cors=", "AllowedOrigin"),
        ("PutBucketCors", _) => put("cors=", CORS),
        ("DeleteBucketCors", _) => send("DELETE /{configured}?cors="),
        ("GetBucketPolicyStatus", _) => get("policyStatus=", "IsPublic"),
        ("GetBucketAccelerateConfiguration", _) => get("accelerate=", "AccelerateConfiguration"),
        ("GetBucketLogging", _) => get("logging=", "BucketLoggingStatus"),
        ("GetBucketNotificationConfiguration", _) => {
            get("notification=", "NotificationConfiguration")
        }
        ("PutBucketNotificationConfiguration", _) => put(
            "notification=",
            "<NotificationConfiguration><QueueConfiguration><Event>s3:ObjectAcl:Put</Event>\
             <Queue>arn:shoal:sqs::{webhook}:webhook</Queue></QueueConfiguration></NotificationConfiguration>",
        ),
        ("GetBucketRequestPayment", _) => get("requestPayment=", "BucketOwner"),
        ("ListBucketInventoryConfigurations", _) => get("inventory=", "IsTruncated"),
        ("GetBucketReplication", _) => get("replication=", ""),
        ("Preflight", _) => send("OPTIONS /{bucket}/{key}")
            .header("origin", "https://app.example")
            .header("access-control-request-method", "GET"),

        ("ListObjects", _) => get("prefix=se", "seed"),
        ("ListObjectsV2", _) => get("list-type=2&prefix=se", "seed"),
        ("ListenBucketNotification", _) => {
            get("events=s3%3AObjectCreated%3A%2A&prefix=se", "Records")
        }
        ("ListObjectVersions", _) => get("prefix=se&versions=", "seed"),
        ("ListMultipartUploads", _) => get("uploads=", "{multipart.key}"),
        ("ListParts", _) => send(format!("GET {upload}")).shows("{multipart.etag}"),

        ("GetObject", "older public-read version") => {
            send("GET /{bucket}/{overwritten}?versionId={overwritten.id}").shows(CONTENT_MARKER)
        }
        ("GetObject", _) => send(format!("GET /{object}")).shows(CONTENT_MARKER),
        ("HeadObject", _) => send(format!("HEAD /{object}")).shows("etag"),
        ("GetObjectAttributes", _) => {
            get_object("attributes=", "ObjectSize").header("x-amz-object-attributes", "ObjectSize")
        }
        ("GetObjectTagging", _) => get_object("tagging=", "reef"),
        ("GetObjectAcl", _) => get_object("acl=", "FULL_CONTROL"),
        ("PutObject", "public-read") => {
            send("PUT /{bucket}/{new}").header("x-amz-acl", "public-read").body("{new}")
        }
        ("PutObject", _) => send(format!("PUT /{object}")).body("{new}"),
        ("PostObject", _) => Template { is_form: true, ..send("POST /{bucket}").body("{new}") },
        ("CopyObject", "into the bucket") => copy("PUT /{bucket}/{new}", "{own}/{own_key}"),
        ("CopyObject", _) => copy("PUT /{own}/{new}", object),
        ("PutObjectTagging", _) => {
            send("PUT /{bucket}/{key}?tagging=").body(TAGS.replace("reef", "other"))
        }
        ("DeleteObjectTagging", _) => send("DELETE /{bucket}/{key}?tagging="),
        ("PutObjectAcl", "authenticated-read") => {
            send("PUT /{bucket}/{key}?acl=").header("x-amz-acl", row.variant)
        }
        ("PutObjectAcl", _) => send("PUT /{bucket}/{key}?acl=").header("x-amz-acl", "public-read"),
        ("DeleteObject", "" | "public-read") => send(format!("DELETE /{object}")),
        ("DeleteObject", "one version") => send("DELETE /{bucket}/{key}?versionId={key.id}"),
        ("DeleteObjects", _) => send("POST /{bucket}?delete=")
            .body("<Delete><Object><Key>{key}</Key></Object></Delete>"),
        ("CreateMultipartUpload", _) => send("POST /{bucket}/{new}?uploads="),
        ("UploadPart", _) => send(part).body("{new}"),
        ("UploadPartCopy", "into the bucket") => copy(part, "{own}/{own_key}"),
        ("UploadPartCopy", _) => {
            copy("PUT /{own}/{own_multipart.key}?partNumber=2&uploadId={own_multipart}", object)
        }
        ("CompleteMultipartUpload", _) => send(format!("POST {upload}")).body(
            "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber>\
             <ETag>\"{multipart.etag}\"</ETag></Part></CompleteMultipartUpload>",
        ),
        ("AbortMultipartUpload", _) => send(format!("DELETE {upload}")),
        _ => s3_setting(row.operation).unwrap_or_else(|| object_lock(row)),
    }
}

/// Returns the request of an operation whose name ends with the subresource of a setting.
fn s3_setting(operation: &str) -> Option<Template> {
    let is_named = |section: &str| operation.to_lowercase().ends_with(&section.to_lowercase());
    let documents = s3_documents("{empty}").into_iter();
    let shown = ["s3:GetObject", ">true<", "ObjectWriter", "AES256", "index.html"];
    let ((section, body), shows) =
        documents.zip(shown).find(|((section, _), _)| is_named(section))?;
    Some(match &operation[..3] {
        "Get" => send(format!("GET /{{configured}}?{section}=")).shows(shows),
        "Put" => send(format!("PUT /{{empty}}?{section}=")).body(body),
        _ => send(format!("DELETE /{{configured}}?{section}=")),
    })
}

fn object_lock(row: &Row) -> Template {
    let retain = |key: &str, mode: &str| {
        send(format!("PUT /{{bucket}}/{key}?retention=")).body(format!(
            "<Retention><Mode>{mode}</Mode>\
             <RetainUntilDate>2199-01-01T00:00:00Z</RetainUntilDate></Retention>"
        ))
    };
    let hold = |key: &str, status: &str| {
        send(format!("PUT /{{bucket}}/{key}?legal-hold="))
            .body(format!("<LegalHold><Status>{status}</Status></LegalHold>"))
    };
    let delete = |key: &str| send(format!("DELETE /{{bucket}}/{{{key}}}?versionId={{{key}.id}}"));
    let template = match (row.operation, row.variant.trim_end_matches(", bypass")) {
        ("GetObjectLockConfiguration", _) => send("GET /{bucket}?object-lock=").shows("Enabled"),
        ("PutObjectLockConfiguration", _) => send("PUT /{empty}?object-lock=").body(
            "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>\
             <DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule>\
             </ObjectLockConfiguration>",
        ),
        ("GetObjectRetention", _) => send("GET /{bucket}/{governed}?retention=").shows("2200"),
        ("GetObjectLegalHold", _) => send("GET /{bucket}/{held}?legal-hold=").shows(">ON<"),
        ("PutObjectRetention", "") => retain("{key}", "GOVERNANCE"),
        ("PutObjectRetention", "shorten governance") => retain("{governed}", "GOVERNANCE"),
        ("PutObjectRetention", "shorten compliance") => retain("{compliant}", "COMPLIANCE"),
        ("PutObjectLegalHold", "") => hold("{key}", "ON"),
        ("PutObjectLegalHold", "lift") => hold("{held}", "OFF"),
        ("DeleteObject", "governance") => delete("governed"),
        ("DeleteObject", "compliance") => delete("compliant"),
        ("DeleteObject", "legal hold") => delete("held"),
        _ => panic!("add a request for {row}"),
    };
    match row.variant.ends_with("bypass") {
        true => template.header("x-amz-bypass-governance-retention", "true"),
        false => template,
    }
}

fn native(row: &Row) -> Template {
    if let Some(template) = super::shares::request(row) {
        return template;
    }
    let (method, path) = row.operation.split_once(' ').unwrap();
    let route = format!("{method} {}", path.trim_start_matches("/api/v1/"));
    let area = route.split([' ', '/']).filter(|word| !word.is_empty()).nth(1).unwrap_or_default();
    // Builds the request with `value` in place of the path's first parameter and `suffix` appended.
    let with = |value: &str, suffix: &str| {
        let (head, rest) = row.operation.split_once('{').unwrap();
        send(format!("{head}{value}{}{suffix}", rest.split_once('}').unwrap().1))
    };
    let request = Native { row, route: &route, with: &with };
    let template = match area {
        "buckets" | "grants" | "locks" => request.buckets(),
        "public" if row.variant == "listed bucket" => {
            Some(with("{published_bucket}", "").shows("seed"))
        }
        "objects" | "versions" | "search" | "public" => request.objects(),
        "text" => Some(send("GET /api/v1/text/{searchable}/seed.txt").shows(CONTENT_MARKER)),
        "text-status" => {
            Some(send("GET /api/v1/text-status/{searchable}/seed.txt").shows("indexed"))
        }
        "holders" => Some(send(row.operation).shows("confirmed")),
        "whereabouts" => Some(request.query("version={key.version}").shows("{key}")),
        "moves" => {
            let moves = [json!({ "from": "{key}", "version": "{key.version}", "to": "{new}/a" })];
            Some(send(row.operation).json(&json!({ "moves": moves })).shows("\"error\":null"))
        }
        "reach" => Some(send(row.operation).shows("prefix")),
        "room" => Some(request.query("size=1")),
        // A lease that ended during the test would look like a change by a denied request.
        "file-locks" => Some(
            send(row.operation).json(&json!({ "op": "acquire", "owner": "me", "ttl_ms": 300_000 })),
        ),
        "indexing" => Some(request.query("bucket={searchable}").shows("\"indexed\":1")),
        "text-failures" if row.variant == "one file" => {
            Some(request.query("bucket={unreadable}&key={unreadable.key}").shows("damaged"))
        }
        "text-failures" => {
            let shows = if method == "GET" { "seed.docx" } else { "\"retried\":1" };
            Some(request.query("bucket={unreadable}").shows(shows))
        }
        "photos" if route.ends_with("months") => {
            Some(request.query("bucket={album}").shows("\"count\""))
        }
        "photos" => Some(request.query("bucket={album}").shows("\"taken\"")),
        "thumbnails" => Some(send("GET /api/v1/thumbnails/{bucket}/{photo}").shows("WEBP")),
        "content" | "blocks" | "block-lookup" | "uploads" | "ipfs" => request.content(),
        "dav" => Some(super::dav::request(row)),
        "trash" | "restore-plan" | "restore-check" | "activity" | "undo-plan" => request.trash(),
        "operations" => Some(request.operations()),
        "freeze" => {
            let body = json!({ "folder": { "bucket": "{bucket}", "prefix": "{filled}" } });
            Some(send(row.operation).json(&body).shows("\"files\":1"))
        }
        "friends" | "friend-invites" | "follows" | "remote" => request.friends(),
        _ => request.administration(),
    };
    let template = template.unwrap_or_else(|| {
        assert!(row.variant.is_empty(), "add a request for {row}");
        send(row.operation)
    });
    if method == "HEAD" { template.shows("etag") } else { template }
}

/// Builds the request for a native route. A method returns `None` if the route should be sent
/// exactly as the table gives it, without a body.
struct Native<'a> {
    row: &'a Row,
    /// The operation without `/api/v1/`.
    route: &'a str,
    with: &'a dyn Fn(&str, &str) -> Template,
}

impl Native<'_> {
    fn query(&self, query: &str) -> Template {
        send(format!("{}?{query}", self.row.operation))
    }

    fn friends(&self) -> Option<Template> {
        let (with, plain) = (self.with, send(self.row.operation));
        Some(match (self.route, self.row.variant) {
            ("GET friends", _) => plain.shows("{friend}"),
            ("POST friends", _) => {
                plain.json(&json!({ "name": "{new}", "ticket": "{friend.ticket}" }))
            }
            ("PATCH friends/{name}", _) => with("{friend}", "").json(&json!({ "name": "{new}" })),
            ("DELETE friends/{name}", _) => with("{friend}", ""),
            ("DELETE friend-invites/{id}", _) => with("{friend_invite}", ""),
            ("GET remote/{cluster}", _) => with("{friend}", "").shows("far/"),
            ("GET remote/{cluster}/{bucket}", _) => {
                send("GET /api/v1/remote/{friend}/far").shows("away")
            }
            ("GET follows", _) => plain.shows("{follow.bucket}"),
            ("POST follows", "") => plain.json(&follow_document("{friend}", "{new}")),
            ("POST follows", _) => {
                plain.json(&follow_document("{friend}", "{follow.bucket}/other"))
            }
            ("PATCH follows/{id}", _) => {
                with("{follow}", "").json(&json!({ "max_bytes": 1 << 30 }))
            }
            ("DELETE follows/{id}" | "POST follows/{id}/confirm", _) => with("{follow}", ""),
            ("POST follows/{id}/approve" | "POST follows/{id}/check", _) => with("{follow}", ""),
            _ => return None,
        })
    }

    fn buckets(&self) -> Option<Template> {
        let with = self.with;
        let set = |body: Value| with("{empty}", "").json(&body);
        let acquire = json!({ "op": "acquire", "owner": "me", "ttl_ms": 3_600_000 });
        Some(match (self.route, self.row.variant) {
            ("GET buckets", _) => send(self.row.operation).shows("{bucket}"),
            ("GET buckets/{name}", _) => with("{bucket}", "").shows("{bucket}"),
            ("PUT buckets/{name}", "") => with("{new}", ""),
            ("PUT buckets/{name}", "with a quota") => {
                with("{new}", "").json(&json!({ "quota_bytes": 5 }))
            }
            ("PUT buckets/{name}", "with an unmet class") => {
                with("{new}", "").json(&json!({ "class": "6+2" }))
            }
            ("PUT buckets/{name}", _) => with("{bucket}", ""),
            ("PATCH buckets/{name}", "versions kept") => set(json!({ "keep_versions": 1 })),
            ("PATCH buckets/{name}", "trash period") => {
                set(json!({ "keep_deleted_ms": 7_200_000 }))
            }
            ("PATCH buckets/{name}", "index contents") => set(json!({ "index_contents": true })),
            ("PATCH buckets/{name}", "thin history") => set(json!({ "thin_history": true })),
            ("PATCH buckets/{name}", "private") => set(json!({ "private": true })),
            ("PATCH buckets/{name}", "quota") => set(json!({ "quota_bytes": 5 })),
            ("PATCH buckets/{name}", "class") => set(json!({ "class": "replicated" })),
            ("PATCH buckets/{name}", "class and quota") => {
                set(json!({ "class": "replicated", "quota_bytes": 5 }))
            }
            ("PATCH buckets/{name}", "unmet class") => {
                set(json!({ "class": "6+2", "keep_versions": 1 }))
            }
            ("PATCH buckets/{name}", _) => set(json!({ "owner": "{user}" })),
            (_, "folder") => with("{empty}", "?prefix={new}/"),
            ("DELETE buckets/{name}" | "PUT buckets/{name}/public", _) => with("{empty}", ""),
            ("DELETE buckets/{name}/public", _) => with("{published_bucket}", ""),
            ("GET grants", "on the bucket") => self.query("bucket={bucket}").shows("writer"),
            ("GET grants", _) => self.query("user=reader").shows("{bucket}"),
            ("PUT grants/{bucket}/{user}", "to a group") => {
                send("PUT /api/v1/grants/{empty}/@{group}").json(&json!({ "access": "write" }))
            }
            ("PUT grants/{bucket}/{user}", _) => set(json!({ "access": "write" })),
            ("DELETE grants/{bucket}/{user}", _) => send("DELETE /api/v1/grants/{empty}/reader"),
            ("GET locks", _) => send(self.row.operation).shows("{lock}"),
            ("GET locks/{name}", _) => with("{lock}", "").shows("holder"),
            ("POST locks/{name}", "") => with("{bucket}/{new}", "").json(&acquire),
            ("POST locks/{name}", _) => with("{new}", "").json(&acquire),
            _ => return self.bucket_setting(),
        })
    }

    fn bucket_setting(&self) -> Option<Template> {
        let (with, (method, setting)) = (self.with, self.route.split_once(" buckets/{name}/")?);
        let query = if self.row.variant == "dry run" { "?dry_run" } else { "" };
        Some(match (method, setting) {
            ("PUT", "policy") => with("{empty}", query).body(&*s3_documents("{empty}")[0].1),
            ("PUT", _) => with("{empty}", "").json(&sample(setting)),
            (_, _) => with("{configured}", "").shows(match (method, setting) {
                ("GET", "lifecycle") => "tmp/",
                ("GET", "cors") => "AllowedOrigins",
                ("GET", "public-access-block") => "true",
                ("GET", "website") => "index.html",
                ("GET", "policy") => "s3:GetObject",
                _ => "",
            }),
        })
    }

    fn trash(&self) -> Option<Template> {
        let (key, op) = ("{deleted}", self.row.variant);
        let body = match (self.route, op) {
            ("GET trash/{bucket}", _) => return Some(self.query("prefix={deleted}").shows(key)),
            ("GET restore-plan/{bucket}", _) => {
                return Some(self.query("prefix={deleted}&at={deleted.modified}").shows(key));
            }
            ("GET activity/{bucket}", _) => {
                return Some(self.query("prefix={deleted.folder}").shows(key));
            }
            ("POST undo-plan/{bucket}", _) => {
                let body = json!({ "prefix": "{deleted.folder}", "held": [key] });
                return Some(send(self.row.operation).json(&body).shows(key));
            }
            ("POST restore-check/{bucket}", _) => {
                let change = json!({ "op": "restore", "key": key, "version": "{deleted.version}" });
                let request = send(self.row.operation).json(&json!({ "changes": [change] }));
                return Some(request.shows("\"refusal\":null"));
            }
            (_, "restore") => json!({ "op": op, "key": key, "version": "{deleted.version}" }),
            (_, "revert") => json!({ "op": op, "key": key, "at": "{deleted.modified}" }),
            (_, "purge") => json!({ "op": op, "key": key, "marker": "{deleted.marker}" }),
            _ => return None,
        };
        Some(send(self.row.operation).json(&body))
    }

    fn operations(&self) -> Template {
        let folder = |prefix| json!({ "bucket": "{bucket}", "prefix": prefix });
        let body = match (self.route, self.row.variant) {
            ("GET operations", _) => return self.query("after=0").shows("{operation.folder}"),
            (_, "") => return (self.with)("{operation}", "").shows("{operation.folder}"),
            (_, op @ "undo") => json!({ "op": op, "id": "{operation}" }),
            (_, op @ "delete") => json!({ "op": op, "folder": folder("{filled}") }),
            (_, op @ ("move" | "copy")) => {
                json!({ "op": op, "folder": folder("{filled}"), "to": folder("{filled.free}") })
            }
            (_, op) => json!({ "op": op, "folder": folder("{deleted.folder}") }),
        };
        self.query("wait_ms=20000").json(&body).shows("\"done\":1")
    }

    fn objects(&self) -> Option<Template> {
        let Row { operation, variant, .. } = *self.row;
        let post =
            |target: &str, body: Value| send(format!("POST /api/v1/objects/{target}")).json(&body);
        let (own, shared) = (
            json!({ "bucket": "{own}", "key": "{own_key}" }),
            json!({ "bucket": "{bucket}", "key": "{key}" }),
        );
        let object = object(variant);
        Some(match (self.route.trim_end_matches("/{bucket}/{key}"), variant) {
            ("GET objects", _) if !operation.ends_with('}') => {
                self.query("owner=owner").shows("{bucket}")
            }
            ("GET objects/{bucket}", _) => send(operation).shows("seed"),
            ("GET changes/{bucket}", _) => send(operation).shows("cursor"),
            ("GET search", "snippet" | "total of content matches") => {
                let shows = if variant == "snippet" { CONTENT_MARKER } else { "\"total\":1" };
                self.query(&format!("q={CONTENT_MARKER}+bucket:{{searchable}}")).shows(shows)
            }
            ("GET search", _) => self.query("q={indexed}&local=true&limit=1000").shows("{bucket}"),
            ("GET versions", _) => send(operation).shows("{key.cid}"),
            ("GET objects", "metadata") => self.query("meta").shows("{key.cid}"),
            ("GET objects" | "HEAD objects" | "GET /public" | "HEAD /public", _) => {
                send(operation.replace("{bucket}/{key}", object)).shows(CONTENT_MARKER)
            }
            ("PUT objects", _) => send(operation).body("{new}"),
            ("PATCH objects", _) => self.query("append=true").body("{new}"),
            ("POST objects", "name an upload") => {
                let name = r#"{"op": "name", "cid": "{own_upload.cid}", "upload": "{own_upload}", "size": {own_upload.size}}"#;
                send(operation).header("content-type", "application/json").body(name)
            }
            ("POST objects", "publish") => post(object, json!({ "op": "set", "public": true })),
            ("POST objects", "unpublish") => {
                post("{bucket}/{acl}", json!({ "op": "set", "public": false }))
            }
            ("POST objects", "user metadata") => {
                post(object, json!({ "op": "set", "metadata": { "a": "b" } }))
            }
            ("POST objects", "restore") => {
                post(object, json!({ "op": "restore", "version": "{key.version}" }))
            }
            ("POST objects", "copy in" | "move in") => {
                post("{bucket}/{new}", json!({ "op": &variant[..4], "from": own }))
            }
            ("POST objects", "copy out" | "move out") => {
                post("{own}/{new}", json!({ "op": &variant[..4], "from": shared }))
            }
            ("DELETE objects", "one version") => self.query("version={key.version}"),
            ("DELETE objects", "held") => {
                send("DELETE /api/v1/objects/{bucket}/{held}?version={held.version}")
            }
            _ => return None,
        })
    }

    fn content(&self) -> Option<Template> {
        let with = self.with;
        let read = |cid: &str| with(cid, "").shows(CONTENT_MARKER);
        let upload = if self.row.variant == "owner's upload" { "upload" } else { "own_upload" };
        let (id, cid, size) =
            (format!("{{{upload}}}"), format!("{{{upload}.cid}}"), format!("{{{upload}.size}}"));
        Some(match (self.route.replace("HEAD", "GET").as_str(), self.row.variant) {
            ("GET content", _) => send(self.row.operation).shows("{pin}"),
            ("GET content/{cid}" | "GET blocks/{cid}" | "GET /ipfs/{cid}", "") => read("{key.cid}"),
            ("GET blocks/{cid}", "owner's upload") => with(&cid, "?upload={upload}"),
            (_, "published") => read("{published.cid}"),
            (_, "whether it is public") => with("{key.cid}", "?meta").shows("public_cid"),
            (_, "pinned") => read("{pin}"),
            (_, "naming its object") => {
                read("{key.cid}").header("x-shoal-object", "{bucket}/{key}")
            }
            ("GET /ipfs/{cid}/", _) => with("{tree}", "").shows("leaf.txt"),
            ("GET /ipfs/{cid}/{path}" | "OPTIONS /ipfs/{cid}/{path}", _) => {
                let line = self.row.operation.replace("{cid}/{path}", "{tree}/leaf.txt");
                send(line).shows(if self.route.starts_with("GET") { CONTENT_MARKER } else { "" })
            }
            ("OPTIONS /ipfs/{cid}" | "OPTIONS /ipfs/{cid}/", _) => with("{tree}", ""),
            ("POST content", "") => send(self.row.operation).body("{new}"),
            ("POST content", _) => self.query("upload={upload}").body("{new}"),
            (_, "without sending it") => with("{key.cid}", "?upload={own_upload}&size={key.size}"),
            ("PUT content/{cid}", _) => with(&cid, &format!("?upload={id}&size={size}")),
            ("PATCH content/{cid}", _) => with("{pin}", "").json(&json!({ "public": true })),
            ("DELETE content/{cid}", _) => with("{pin}", ""),
            ("PUT blocks/{cid}", _) => with("{new.cid}", &format!("?upload={id}")).body("{new}"),
            ("POST uploads/{id}/join", _) => {
                let parts = format!(r#"{{"parts": [{{"cid": "{cid}", "size": {size}}}]}}"#);
                with(&id, "").header("content-type", "application/json").body(parts)
            }
            ("POST block-lookup", _) => {
                send(self.row.operation).json(&json!({ "cids": ["{pin}"] })).shows("{pin}")
            }
            ("DELETE uploads/{id}", _) => with("{upload}", ""),
            ("POST content/{cid}/import", _) => with("{remote}", &format!("?upload={id}")),
            _ => return None,
        })
    }

    fn administration(&self) -> Option<Template> {
        let (with, plain) = (self.with, send(self.row.operation));
        Some(match (self.route, self.row.variant) {
            ("POST session", _) => {
                plain.header("x-shoal-csrf", "1").json(&json!({ "token": "{own_token}" }))
            }
            ("DELETE session", _) => plain.header("x-shoal-csrf", "1"),
            ("POST login", _) => {
                let body = json!({ "user": "{account}", "password": PASSWORD });
                plain.header("x-shoal-csrf", "1").json(&body)
            }
            ("POST invitation/check", _) => {
                plain.header("x-shoal-csrf", "1").json(&json!({ "secret": "{account.secret}" }))
            }
            ("POST invitation/accept", variant) => {
                let secret = if variant.is_empty() { "{account.secret}" } else { "wrong" };
                let body = json!({ "secret": secret, "password": PASSWORD });
                plain.header("x-shoal-csrf", "1").json(&body)
            }
            ("GET users/{name}", _) => with("owner", "").shows("password_changed"),
            ("PUT users/{name}/password", _) => {
                with("owner", "").json(&json!({ "password": PASSWORD }))
            }
            ("DELETE users/{name}/password", _) => with("owner", ""),
            ("POST users/{name}/invitation", _) => with("owner", "").json(&json!({})),
            ("DELETE users/{name}/invitation", _) => with("{account}", ""),
            ("GET sessions", "") => plain.shows("{session.client}"),
            ("GET sessions", _) => self.query("user=owner").shows("{session.client}"),
            ("DELETE sessions", _) => self.query("user=owner"),
            ("DELETE sessions/{id}", _) => with("{session}", ""),
            ("GET oidc" | "DELETE oidc/provider", _) => plain,
            ("POST oidc/start", _) => plain.header("x-shoal-csrf", "1").json(&json!({})),
            ("POST oidc/finish", _) => {
                plain.header("x-shoal-csrf", "1").json(&json!({ "code": "c", "state": "s" }))
            }
            ("GET oidc/provider", _) => plain.shows("redirect_uri"),
            ("PATCH oidc/provider", _) => plain.json(&json!({})),
            ("GET users/{name}/oidc", _) => with("owner", "").shows("identity"),
            ("PUT users/{name}/oidc", _) => with("owner", "").json(&json!({})),
            ("DELETE users/{name}/oidc", _) => with("owner", ""),
            ("GET alerts", _) => plain,
            ("POST alerts", _) => plain.json(&json!({ "url": "{alert.url}" })),
            ("POST alerts/{id}/test" | "DELETE alerts/{id}", _) => with("{alert}", ""),
            ("GET webhooks", "") => plain.shows("{webhook}"),
            ("GET webhooks", _) => plain.shows("{webhook.url}"),
            ("POST webhooks", _) => plain.json(&json!({ "name": "{new}", "url": "{webhook.url}" })),
            ("PATCH webhooks/{name}", _) => with("{webhook}", "").json(&json!({ "batch_size": 2 })),
            ("DELETE webhooks/{name}", _) => with("{webhook}", ""),
            ("GET groups", _) => plain.shows("{group}"),
            ("POST groups", _) => plain.json(&json!({ "name": "{new}" })),
            ("GET groups/{name}", _) => with("{group}", "").shows("owner"),
            ("DELETE groups/{name}", _) => with("{group}", ""),
            ("PUT groups/{name}/members/{user}", _) => with("{group}", ""),
            ("DELETE groups/{name}/members/{user}", _) => {
                send("DELETE /api/v1/groups/{group}/members/owner")
            }
            ("GET users", _) => plain.shows("writer"),
            ("POST users", _) => plain.json(&json!({ "name": "{new}", "admin": true })),
            ("PATCH users/{name}", _) => with("{user}", "").json(&json!({ "restricted": false })),
            ("DELETE users/{name}", _) => with("{user}", ""),
            ("POST users/{name}/disable" | "POST users/{name}/enable", _) => with("{user}", ""),
            ("DELETE users/{name}/tokens", _) => with("{account}", ""),
            ("PUT users/{name}/display-name", _) => {
                with("owner", "").json(&json!({ "display_name": "{new}" }))
            }
            ("GET users/{name}/quota", _) => with("owner", "").shows("quota_bytes"),
            ("PATCH users/{name}/quota", _) => {
                with("owner", "").json(&json!({ "quota_buckets": 1000 }))
            }
            ("GET tokens", _) => plain.shows("{token.label}"),
            ("POST tokens" | "POST s3-keys", "") => plain.json(&json!({})),
            ("POST tokens" | "POST s3-keys", _) => plain.json(&json!({ "user": "owner" })),
            ("DELETE tokens/{id}" | "GET tokens/{id}/dependents", _) => with("{token}", ""),
            ("GET /console/{path}", _) => with("main.js", ""),
            ("GET queue", "failed jobs") => plain.shows("{failed_job.cid}"),
            ("POST queue/{number}/retry" | "DELETE queue/{number}", _) => with("{failed_job}", ""),
            ("PATCH cluster/settings", _) => plain.json(&json!({ "grace_ms": 7_654_321 })),
            ("PUT cluster/encryption", _) => plain.json(&json!({ "required": false })),
            ("PATCH cluster/options", _) => plain.json(&json!({ "url": "https://reef.local" })),
            ("GET /ca.crt" | "POST cluster/ca", _) => plain.shows("BEGIN CERTIFICATE"),
            ("GET /trust", _) => plain.shows("/ca.crt"),
            ("PUT cluster/gc", _) => plain.json(&json!({ "paused": true })),
            ("DELETE cluster/invites/{id}", _) => with("{invite}", ""),
            ("PATCH cluster/peers/{id}", _) => with("{peer}", "").json(&json!({ "zone": "z" })),
            ("POST cluster/peers/{id}/drain", "") => with("{peer}", ""),
            ("POST cluster/peers/{id}/drain", _) => with("{draining}", ""),
            ("DELETE cluster/peers/{id}", _) => with("{peer}", "?force=true"),
            _ => return None,
        })
    }
}
