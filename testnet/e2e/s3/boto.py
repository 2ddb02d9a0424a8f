"""A boto3 client, and the awkward requests that several suites send."""

import os
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError
from harness.network import fetch
from harness.processes import TIMEOUT_S


def client(endpoint: str, key: tuple[str, str], region: str = "us-east-1") -> Any:
    # Threads cannot share a session.
    session = boto3.Session(*key, region_name=region)
    config = Config(signature_version="s3v4", read_timeout=TIMEOUT_S)
    return session.client("s3", endpoint_url=endpoint, verify=os.environ.get("SSL_CERT_FILE"), config=config)


def error_code(request):
    try:
        request()
    except ClientError as error:
        return error.response["Error"]["Code"]
    return None


def check_unusual_requests(s3: Any, bucket: str) -> None:
    """Sends what a proxy's defaults would alter or refuse, and a browser upload."""
    metadata = {"under_score": "a", "dotted.name": "b", "long": "c" * 8000}
    disposition = 'attachment; filename="größe\u202fAM.html"'
    for key in ["double//slash", "/leading", "dot/./dot/../segments"]:
        name = {"Bucket": bucket, "Key": key}
        s3.put_object(**name, Body=b"<p>" * 999, ContentType="text/html", Metadata=metadata)
        assert s3.head_object(**name)["Metadata"] == metadata
        assert s3.list_objects_v2(Bucket=bucket, Prefix=key)["Contents"][0]["Key"] == key
    name = {"Bucket": bucket, "Key": "page"}
    etag = s3.put_object(**name, Body=b"<p>" * 999, ContentType="text/html", ContentDisposition=disposition)["ETag"]
    reply = fetch(s3.generate_presigned_url("get_object", name), headers={"Accept-Encoding": "gzip"})
    assert (reply.headers["ETag"], reply.body) == (etag, b"<p>" * 999)
    assert reply.headers["Content-Disposition"].encode("latin-1").decode() == disposition

    form = s3.generate_presigned_post(bucket, "form/${filename}", Conditions=[["content-length-range", 1, 4]])
    start = "--edge\r\nContent-Disposition: form-data; name="
    fields = "".join(f'{start}"{field}"\r\n\r\n{value}\r\n' for field, value in form["fields"].items())
    for content, status in [("data", 204), ("too long", 400), ("", 400)]:
        body = f'{fields}{start}"file"; filename="a.txt"\r\n\r\n{content}\r\n--edge--\r\n'.encode()
        actual = fetch(form["url"], "POST", body, {"Content-Type": "multipart/form-data; boundary=edge"}).status
        assert actual == status, f"a form with {content!r} got {actual}"
    assert s3.get_object(Bucket=bucket, Key="form/a.txt")["Body"].read() == b"data"
