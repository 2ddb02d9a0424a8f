//! Bucket settings that Shoal does not have can be read, but not written.

use super::s3::{fails, start};

#[tokio::test]
async fn unsupported_settings_read_as_unconfigured() {
    let (_daemon, s3) = start(&[]).await;
    for (setting, ending) in [
        ("accelerate", "\"></AccelerateConfiguration>"),
        ("logging", "\"></BucketLoggingStatus>"),
        ("requestPayment", "\"><Payer>BucketOwner</Payer></RequestPaymentConfiguration>"),
        ("inventory", "\"><IsTruncated>false</IsTruncated></ListInventoryConfigurationsResult>"),
    ] {
        let document = s3.get(&format!("box?{setting}=")).await;
        assert!(document.ends_with(ending), "{document}");
        fails(s3.request(&format!("GET /missing?{setting}=")), 404, "NoSuchBucket").await;
    }
    fails(s3.request("GET /box?replication="), 404, "ReplicationConfigurationNotFoundError").await;
    fails(s3.request("GET /missing?replication="), 404, "NoSuchBucket").await;

    let pays =
        "<RequestPaymentConfiguration><Payer>Requester</Payer></RequestPaymentConfiguration>";
    fails(s3.request("PUT /box?requestPayment=").body(pays), 501, "NotImplemented").await;
}
