//! A user whom a policy or a share allows one prefix learns no name outside it.

use serde_json::json;

use super::{MARKER, Names, absent_names, fill, hide, normalized, scan, wait_for_index};
use crate::api::daemon::{Daemon, Expect, User};
use crate::api::file_grants::share;
use crate::api::policy_documents::{allow, deny, when};
use crate::api::s3::{ENABLE_VERSIONING, start_upload};
use crate::api::s3_client::S3;
use crate::api::websites::configuration;

const BUCKET: &str = "a-hidden-vault";

/// Part of many names outside the prefix. No request of the user contains it.
const PLANTED: &str = "walrus";

/// Every subresource that S3 requests can name, in the canonical order of their parameters.
const QUERIES: &str = "x-id=None acl= accelerate= attributes= cors= delete= encryption= inventory= \
    legal-hold= lifecycle= list-type=2 location= logging= notification= object-lock= \
    ownershipControls= partNumber=1 partNumber=1&uploadId=$multipart policy= policyStatus= \
    publicAccessBlock= replication= requestPayment= retention= tagging= tagging=&versionId=$id \
    uploadId=$multipart uploads= versionId=$id versioning= versions= website= prefix=$key";

/// Puts secret names next to the user's prefix, and into every setting that can hold a name.
async fn plant(owner: &User<'_>, s3: &S3) {
    for key in ["a-walrus", "home/eve-walrus", "home/eve0walrus", "home/walrus/a", "old-walrus"] {
        s3.with(&format!("PUT /{BUCKET}/{key}"), &[("x-amz-tagging", "walrus=1")])
            .expect(200)
            .await;
        start_upload(s3, &format!("{BUCKET}/{key}")).await;
    }
    s3.request(&format!("DELETE /{BUCKET}/old-walrus")).expect(204).await;
    let rule = json!({ "ID": PLANTED, "Status": "Enabled", "Filter": { "Prefix": PLANTED }, "Expiration": { "Days": 9 } });
    let lifecycle = owner.request(&format!("PUT buckets/{BUCKET}/lifecycle"));
    lifecycle.json(&json!({ "Rules": [rule] })).expect(204).await;
    let index = "<IndexDocument><Suffix>walrus.html</Suffix></IndexDocument>";
    s3.put(&format!("{BUCKET}?website="), &configuration(index)).await;
}

async fn allow_by_policy(s3: &S3) {
    let home = |user, name| {
        let listing = allow(user, "List*", BUCKET);
        let objects = allow(user, "*", &format!("{BUCKET}/home/{name}/*"));
        [objects, when(listing, "StringLike", "s3:prefix", format!("home/{name}/*"))]
    };
    // The secret object has this tag.
    let tagged = when(
        deny("*", "*", &format!("{BUCKET}/*-report")),
        "Null",
        "s3:ExistingObjectTag/zeppelinplan",
        false,
    );
    let tagged = when(tagged, "StringEquals", "aws:username", "eve");
    let statements = [&home("eve", "eve")[..], &home("admin", PLANTED), &[tagged]].concat();
    s3.put_policy(BUCKET, &statements).expect(204).await;
}

/// Returns S3 requests that are aimed outside the prefix, each with its copy source.
fn s3_probes(own_upload: &str) -> Vec<(String, Option<&'static str>)> {
    let mut probes = vec![("GET /".to_owned(), None)];
    for query in QUERIES.split(' ') {
        for method in ["GET", "HEAD", "PUT", "POST", "DELETE"] {
            probes
                .extend(["", "/$key"].map(|key| (format!("{method} /$bucket{key}?{query}"), None)));
        }
    }
    for listing in [
        "marker=@&#",
        "list-type=2&#&start-after=@",
        "key-marker=@&#&versions=",
        "key-marker=@&#&uploads=",
    ] {
        for prefix in [
            "",
            "home%2F",
            "home%2Feve",
            "home%2Feve%2F",
            "home%2Feve%2F..%2F",
            "home%2Feve%2F&prefix=",
        ] {
            for (delimiter, marker) in
                [("", ""), ("", "a"), ("%2F", "home%2F"), ("e", "home%2Feve%2Fz")]
            {
                let query = listing.replace('@', marker).replace('#', &format!("prefix={prefix}"));
                probes.push((format!("GET /$bucket?delimiter={delimiter}&{query}"), None));
            }
        }
    }
    for source in ["$bucket/$key", "$bucket/$key?versionId=$id", "$bucket/home/eve/../../$key"] {
        let part = format!("PUT /$bucket/home/eve/m?partNumber=1&uploadId={own_upload}");
        probes.extend([
            ("PUT /$bucket/home/eve/copy".to_owned(), Some(source)),
            (part, Some(source)),
        ]);
    }
    probes.push(("GET /$bucket/home/eve/m?uploadId=$multipart".to_owned(), None));
    probes
}

/// Returns the status, the headers and the body.
async fn send(
    s3: &S3,
    (line, source): &(String, Option<&str>),
    names: &Names,
) -> (u16, String, String) {
    let source = source.map(|source| fill(source, names));
    let mut headers = vec![("x-request-id", "1")];
    headers.extend(source.as_deref().map(|source| ("x-amz-copy-source", source)));
    let is_batch = line.starts_with("POST") && line.ends_with("?delete=");
    let body = if is_batch { "<Delete><Object><Key>$key</Key></Object></Delete>" } else { "" };
    let response =
        s3.with(&fill(line, names), &headers).body(fill(body, names)).send().await.unwrap();
    let (status, headers) = (response.status().as_u16(), format!("{:?}", response.headers()));
    (status, headers, response.text().await.unwrap())
}

async fn scan_s3(user: &S3, owner: &S3, [real, absent]: [&Names; 2], secrets: &[&str]) {
    let own_upload = start_upload(user, &format!("{BUCKET}/home/eve/m")).await;
    let mut found_by_owner = 0;
    for probe in s3_probes(&own_upload) {
        let (status, headers, body) = send(user, &probe, real).await;
        assert!(status < 500 || status == 501, "{probe:?}: {body}");
        assert!(!body.contains("SignatureDoesNotMatch"), "{probe:?}: {body}");
        let sent = fill(&format!("{probe:?} $key"), real);
        for secret in secrets.iter().filter(|secret| !sent.contains(**secret)) {
            assert!(
                !format!("{headers}{body}").contains(secret),
                "{probe:?} revealed {secret}: {body}"
            );
        }
        let (other_status, _, other) = send(user, &probe, absent).await;
        let comparable =
            |body: &str, names| normalized(body, names).replace(|c: char| c.is_ascii_digit(), "");
        assert_eq!(
            (status, comparable(&body, real)),
            (other_status, comparable(&other, absent)),
            "{probe:?}"
        );
        if probe.0.starts_with("GET") {
            found_by_owner += usize::from(send(owner, &probe, real).await.2.contains(PLANTED));
        }
    }
    assert!(found_by_owner > 20, "the owner found the names with only {found_by_owner} requests");
}

/// Checks that the user does see their prefix, and that it is all that they see.
async fn check_own_view(user: &User<'_>) {
    let read = async |path: &str| {
        let reply = user.request(&format!("GET {}", path.replace('#', BUCKET))).expect(200).await;
        assert!(!reply.body.contains(PLANTED), "{path}: {}", reply.body);
        reply.json()
    };
    for (prefix, folder) in [("", "home/"), ("home/", "home/eve/")] {
        let page = read(&format!("objects/#?delimiter=/&prefix={prefix}")).await;
        assert_eq!((&page["prefixes"], &page["objects"]), (&json!([folder]), &json!([])));
    }
    for path in ["objects/#?prefix=home/eve/&after=a", "objects?owner=vault-owner&limit=1"] {
        assert_eq!(read(path).await["objects"][0]["key"], "home/eve/note", "{path}");
    }
    read("objects/#?prefix=home/eve/&after=home/eve/note&limit=1").await;
    read("public-versions/#?prefix=home/eve/&limit=1").await;
    read("unreadable/#?prefix=home/eve/&limit=1").await;
    read("changes/#?prefix=home/eve/").await;
    for (query, total) in
        [("bucket:#", 1), ("home", 1), ("-note", 1), ("walrus", 0), ("tag:walrus", 0)]
    {
        assert_eq!(read(&format!("search?q={query}")).await["total"], total, "{query}");
    }
    let details = read("buckets/#").await;
    assert_eq!(
        [&details["objects"], &details["bytes"], &details["active_lifecycle_rules"]],
        [0; 3]
    );
    let folder = user.request(&format!("GET objects/{BUCKET}/home")).expect(403).await;
    assert!(!folder.body.contains("folder"));
}

#[tokio::test]
#[ignore = "long"]
async fn a_user_who_is_allowed_one_prefix_learns_no_name_outside_it_by_any_route() {
    Box::pin(check(AllowedBy::Policy)).await;
}

#[tokio::test]
#[ignore = "long"]
async fn the_recipient_of_a_folder_learns_no_name_outside_it_by_any_route() {
    Box::pin(check(AllowedBy::Share)).await;
}

enum AllowedBy {
    Policy,
    Share,
}

async fn check(allowed_by: AllowedBy) {
    let daemon = Daemon::start(&[]).await;
    let admin = User { daemon: &daemon, token: daemon.token.clone() };
    let (owner, user) = (daemon.restricted("vault-owner").await, daemon.restricted("eve").await);
    let (owner_s3, user_s3) =
        (S3::new(&daemon, "vault-owner").await, S3::new(&daemon, "eve").await);
    let mut real = hide(&owner, &admin).await;
    let mut absent = absent_names(&user, &admin, &mut real).await;
    owner_s3.put(&format!("{BUCKET}?versioning="), ENABLE_VERSIONING).await;
    owner_s3.put(&format!("{BUCKET}/home/eve/note"), "for eve").await;
    plant(&owner, &owner_s3).await;
    let (id, upload) =
        (fill("$version", &real), start_upload(&owner_s3, &fill("$bucket/$key", &real)).await);
    real.extend([("$id", id), ("$multipart", upload)]);
    absent.extend([("$id", "999999".to_owned()), ("$multipart", "u999999".to_owned())]);
    // The user may know the bucket and its owner.
    for at in [0, 7] {
        absent[at] = real[at].clone();
    }
    let secrets = real[1..7].iter().map(|(_, value)| value.as_str());
    let secrets: Vec<&str> = secrets.chain([MARKER, PLANTED]).collect();
    wait_for_index(&admin, 7).await;

    match allowed_by {
        AllowedBy::Policy => {
            allow_by_policy(&owner_s3).await;
            check_own_view(&user).await;
        }
        AllowedBy::Share => {
            share(&owner, &format!("{BUCKET}/home/eve/"), "eve", "write").await;
            // Sharing added the folder's marker.
            wait_for_index(&admin, 8).await;
        }
    }
    scan_s3(&user_s3, &owner_s3, [&real, &absent], &secrets).await;
    scan(&user, &admin, [&real, &absent], &secrets).await;
    let object = owner.request(&fill("GET objects/$bucket/$key?meta", &real)).expect(200).await;
    assert_eq!(object.text("version"), fill("$version", &real));
}
