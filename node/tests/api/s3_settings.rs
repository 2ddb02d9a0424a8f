//! `AES256`, storage classes and the tags of a new bucket.

use reqwest::RequestBuilder;
use serde_json::json;

use super::daemon::{Daemon, Expect, KEY_FILE};
use super::s3::{complete, fails, part, start};
use super::s3_client::S3;

const AES256: (&str, &str) = ("x-amz-server-side-encryption", "AES256");

pub(super) fn default_encryption(algorithm: &str) -> String {
    format!(
        "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
         <SSEAlgorithm>{algorithm}</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>\
         </ServerSideEncryptionConfiguration>"
    )
}

fn encrypted_writes(s3: &S3) -> [(RequestBuilder, u16); 4] {
    [
        (s3.with("PUT /box/b", &[AES256]).body("b"), 200),
        (s3.with("PUT /box/b", &[AES256, ("x-amz-copy-source", "box/a")]), 200),
        (s3.with("POST /box/b?uploads=", &[AES256]), 200),
        (s3.form("box", &[("key", "b"), AES256], "b"), 204),
    ]
}

#[tokio::test]
async fn aes256_is_accepted_only_while_every_peer_must_encrypt() {
    let encrypting = ["--encryption-key-file", KEY_FILE];
    let (daemon, s3) = start(&encrypting).await;
    let set_default = |name| s3.request("PUT /box?encryption=").body(default_encryption(name));
    let lift =
        || daemon.admin("PUT /api/v1/cluster/encryption").json(&json!({ "required": false }));
    lift().expect(200).await;
    assert_eq!(s3.put("box/a", "a").await.header(AES256.0), "");
    for (request, _) in encrypted_writes(&s3).into_iter().chain([(set_default("AES256"), 200)]) {
        assert!(request.expect(400).await.body.contains("--require-encryption true"));
    }
    s3.request("HEAD /box/b").expect(404).await;

    daemon.require_encryption().await;
    let unasked = ["GET /box/a", "HEAD /box/a", "PUT /box/c"].map(|line| (s3.request(line), 200));
    for (request, status) in encrypted_writes(&s3).into_iter().chain(unasked) {
        assert_eq!(request.expect(status).await.header(AES256.0), AES256.1);
    }
    fails(s3.with("GET /box/a", &[AES256]), 400, "InvalidArgument").await;
    fails(s3.with("PUT /box/a", &[(AES256.0, "AES128")]), 400, "InvalidArgument").await;
    fails(set_default("aws:kms"), 501, "NotImplemented").await;
    fails(
        s3.request("GET /box?encryption="),
        404,
        "ServerSideEncryptionConfigurationNotFoundError",
    )
    .await;
    set_default("AES256").expect(200).await;
    assert!(s3.get("box?encryption=").await.contains(">AES256<"));

    let refused = Daemon::launch(&["--join", &daemon.invite().await]);
    refused.log_line("this cluster requires encryption").await;
    let peer = daemon.add_peer_with("second", &encrypting).await;
    let peers = daemon.admin("GET /api/v1/cluster/settings").expect(200).await.json();
    assert_eq!(peers["members"].as_array().unwrap().len(), 2);
    S3::new(&peer, "admin").await.with("PUT /box/d", &[AES256]).expect(200).await;

    lift().expect(409).await;
    s3.request("DELETE /box?encryption=").expect(204).await;
    lift().expect(200).await;
    assert_eq!(s3.request("GET /box/a").expect(200).await.header(AES256.0), "");
}

#[tokio::test]
async fn storage_classes_and_creation_tags_are_reported() {
    const NAME: &str = "x-amz-storage-class";
    let (_daemon, s3) = start(&[]).await;
    s3.with("PUT /box/a", &[(NAME, "STANDARD_IA")]).body("a").expect(200).await;
    s3.with("PUT /box/copy", &[("x-amz-copy-source", "box/a")]).expect(200).await;
    s3.form("box", &[("key", "form"), (NAME, "ONEZONE_IA")], "").expect(204).await;
    let created =
        s3.with("POST /box/m?uploads=", &[(NAME, "REDUCED_REDUNDANCY")]).expect(200).await;
    let id = created.elements("UploadId")[0];
    let classes = async |query: &str| {
        let reply =
            s3.with(&format!("GET /box{query}"), &[("x-amz-object-attributes", "StorageClass")]);
        reply.expect(200).await.elements("StorageClass").join(" ")
    };
    assert_eq!(classes("?uploads=").await, "REDUCED_REDUNDANCY");
    assert_eq!(classes(&format!("/m?uploadId={id}")).await, "REDUCED_REDUNDANCY");
    complete(&s3, "box/m", id, &part(&s3, "box/m", id, 1, "m").await).expect(200).await;
    for query in ["", "?list-type=2", "?versions="] {
        assert_eq!(classes(query).await, "STANDARD_IA STANDARD ONEZONE_IA REDUCED_REDUNDANCY");
    }
    assert_eq!(classes("/a?attributes=").await, "STANDARD_IA");
    for (class, reported) in [("GLACIER_IR", "GLACIER_IR"), ("STANDARD", "")] {
        s3.with("PUT /box/a", &[("x-amz-copy-source", "box/a"), (NAME, class)]).expect(200).await;
        let read = s3.request("GET /box/a").expect(200).await;
        assert_eq!((read.header(NAME), read.body.as_str()), (reported, "a"));
    }

    let create = |tags: &str| {
        let location = "<LocationConstraint>eu-west-1</LocationConstraint>";
        let body = format!(
            "<CreateBucketConfiguration>{location}<Tags>{tags}</Tags></CreateBucketConfiguration>"
        );
        s3.request("PUT /new").body(body)
    };
    let tag = "<Tag><Key>team</Key><Value>a&amp;b</Value></Tag>";
    fails(create(&tag.repeat(2)), 400, "InvalidTag").await;
    s3.request("HEAD /new").expect(404).await;
    for _ in 0..2 {
        create(tag).expect(200).await;
    }
    fails(create(&tag.replace("team", "other")), 409, "BucketAlreadyOwnedByYou").await;
    assert!(s3.get("new?tagging=").await.contains(tag));
}
