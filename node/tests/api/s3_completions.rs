//! The ids of multipart uploads, and the responses to their completions.

use super::daemon::Expect;
use super::s3::{fails, part, start, start_upload};

const KEY_MD5: &str = "x-amz-server-side-encryption-customer-key-md5";

/// Returns the headers of a request with a customer key, as a TLS proxy forwards it.
fn customer_key<'a>(key: &'a str, md5: &'a str) -> Vec<(&'a str, &'a str)> {
    vec![
        ("x-forwarded-proto", "https"),
        ("x-amz-server-side-encryption-customer-algorithm", "AES256"),
        ("x-amz-server-side-encryption-customer-key", key),
        (KEY_MD5, md5),
    ]
}

#[tokio::test]
async fn a_repeated_completion_checks_the_customer_key() {
    let (_daemon, s3) = start(&["--trusted-proxy", "127.0.0.1"]).await;
    let right =
        customer_key("a2tra2tra2tra2tra2tra2tra2tra2tra2tra2tra2s=", "mT2HRsMGJ5IX5C+0rreZ8Q==");
    let wrong =
        customer_key("d3d3d3d3d3d3d3d3d3d3d3d3d3d3d3d3d3d3d3d3d3c=", "6++bmrHdmk1S7rop5AIfTg==");
    for (name, key) in [("sealed", &right[..]), ("plain", &[])] {
        let headers = [key, &[("x-amz-checksum-algorithm", "CRC64NVME")]].concat();
        let created = s3.with(&format!("POST /box/{name}?uploads="), &headers).expect(200).await;
        let id = created.elements("UploadId")[0];
        let part = s3.with(&format!("PUT /box/{name}?partNumber=1&uploadId={id}"), key);
        let part = part.body("content").expect(200).await;
        let parts = format!(
            "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{}</ETag></Part>\
             </CompleteMultipartUpload>",
            part.header("etag")
        );
        let complete = |key: &[(&str, &str)]| {
            s3.with(&format!("POST /box/{name}?uploadId={id}"), key).body(parts.clone())
        };
        let first = complete(key).expect(200).await;
        assert_eq!(first.elements("ChecksumCRC64NVME").len(), 1, "{name}");

        fails(complete(&wrong), 400, "InvalidRequest").await;
        let repeated = complete(key).expect(200).await;
        assert_eq!(repeated.body, first.body, "{name}");
        assert_eq!(repeated.headers.get(KEY_MD5), first.headers.get(KEY_MD5), "{name}");

        s3.request(&format!("DELETE /box/{name}?uploadId={id}")).expect(204).await;
        assert_eq!(s3.with(&format!("GET /box/{name}"), key).expect(200).await.body, "content");
    }
}

#[tokio::test]
async fn an_upload_id_starts_with_a_letter_and_also_works_without_it() {
    let (_daemon, s3) = start(&[]).await;
    let (first, second) = (start_upload(&s3, "box/a").await, start_upload(&s3, "box/a").await);
    let page = s3.request("GET /box?max-uploads=1&uploads=").expect(200).await;
    assert_eq!(page.elements("UploadId"), [&first]);
    assert_eq!(page.elements("NextUploadIdMarker"), [&first]);
    for (number, id) in [(1, first.as_str()), (2, first.strip_prefix('u').unwrap())] {
        let rest = s3.request(&format!("GET /box?key-marker=a&upload-id-marker={id}&uploads="));
        assert_eq!(rest.expect(200).await.elements("UploadId"), [&second]);
        part(&s3, "box/a", id, number, "content").await;
    }
    let parts = s3.request(&format!("GET /box/a?uploadId={first}")).expect(200).await;
    assert_eq!(parts.elements("PartNumber"), ["1", "2"]);
}

#[tokio::test]
async fn a_completion_gives_the_url_by_which_the_client_reaches_the_object() {
    let (_daemon, s3) = start(&["--trusted-proxy", "127.0.0.1"]).await;
    let id = start_upload(&s3, "box/a%2Bb/c").await;
    let parts = part(&s3, "box/a%2Bb/c", &id, 1, "content").await;
    for (scheme, host, path) in [
        ("http", "s3.example.net:4781", "/box/a%2Bb/c"),
        ("https", "s3.example.net", "/box/a%2Bb/c"),
        ("http", "box.localhost:4781", "/a%2Bb/c"),
    ] {
        let headers = [("host", host), ("x-forwarded-proto", scheme)];
        let request = s3.with(&format!("POST {path}?uploadId={id}"), &headers);
        let body = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
        let done = request.body(body).expect(200).await;
        assert_eq!(done.elements("Location"), [format!("{scheme}://{host}{path}")]);
    }
}
