//! The bucket settings that fixtures have and that requests send.

use serde_json::{Value, json};

use crate::api::policy_documents::{allow, deny, document, when};
use crate::api::s3_settings::default_encryption;
use crate::api::websites::configuration;

/// Returns a document for the native route of a setting other than the policy.
pub(in crate::api) fn sample(setting: &str) -> Value {
    match setting {
        "versioning" => json!({ "Status": "Enabled" }),
        "lifecycle" => {
            json!({ "Rules": [{ "Status": "Enabled", "Filter": { "Prefix": "tmp/" }, "Expiration": { "Days": 30 } }] })
        }
        "cors" => json!({ "CORSRules": [{ "AllowedOrigins": ["*"], "AllowedMethods": ["GET"] }] }),
        "notification" => {
            let arn = "arn:shoal:sqs::{webhook}:webhook";
            json!({ "QueueConfigurations": [{ "QueueArn": arn, "Events": ["s3:ObjectAcl:Put"] }] })
        }
        "object-lock" => json!({ "ObjectLockEnabled": "Enabled" }),
        "public-access-block" => json!({ "BlockPublicAcls": true }),
        "website" => json!({ "IndexDocument": { "Suffix": "index.html" } }),
        _ => panic!("add a document for the setting {setting}"),
    }
}

/// Returns the S3 subresource of each setting of feature level 3, with a document for it.
pub(super) fn s3_documents(bucket: &str) -> [(&'static str, String); 5] {
    let block = "<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls>\
        </PublicAccessBlockConfiguration>";
    let ownership = "<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership>\
        </Rule></OwnershipControls>";
    [
        ("policy", document(&[allow("owner", "GetObject", &format!("{bucket}/*"))])),
        ("publicAccessBlock", block.to_owned()),
        ("ownershipControls", ownership.to_owned()),
        ("encryption", default_encryption("AES256")),
        ("website", configuration("<IndexDocument><Suffix>index.html</Suffix></IndexDocument>")),
    ]
}

/// Returns the policy that the policy columns of the table describe.
pub(super) fn table_policy(bucket: &str) -> String {
    let all = format!("{bucket} {bucket}/*");
    let mut statements = vec![
        when(allow("*", "GetObject ListBucket", &all), "Null", "aws:username", true),
        deny("denied", "*", &all),
    ];
    for (user, prefix) in [("inside", "name-*"), ("inside", "se*"), ("outside", "home/*")] {
        statements.push(allow(user, "*", &format!("{bucket}/{prefix}")));
        statements.push(when(allow(user, "List*", bucket), "StringLike", "s3:prefix", prefix));
    }
    document(&statements)
}
