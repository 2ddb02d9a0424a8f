//! Thumbnails: formats, colours, versions, caching and refusals. The permission table covers who may read them.

use std::io::{Cursor, Read};
use std::path::Path;

use flate2::read::GzDecoder;
use futures::future::join_all;
use image_webp::WebPDecoder;

use super::daemon::{Daemon, Expect, Reply};

/// Both have 128 by 64 pixels.
const JPEG: &[u8] = include_bytes!("../fixtures/images/baseline.jpg");
const PNG: &[u8] = include_bytes!("../fixtures/images/interlaced.png");

/// The colours of the generated samples in sRGB.
const RED_AND_BLUE: [[u8; 3]; 2] = [[220, 60, 40], [40, 90, 220]];

/// The error that lossy coding may cause. Ignoring a Display P3 profile causes one of 17.
const TOLERANCE: u8 = 12;

fn sample(name: &str) -> Vec<u8> {
    std::fs::read(Path::new("tests/fixtures/images").join(name)).unwrap()
}

async fn put(daemon: &Daemon, key: &str, file: &[u8], status: u16) -> Reply {
    let request = daemon.admin(&format!("PUT /api/v1/objects/photos/{key}"));
    request.body(file.to_vec()).expect(status).await
}

async fn get(daemon: &Daemon, target: &str, status: u16) -> Reply {
    daemon.admin(&format!("GET /api/v1/thumbnails/photos/{target}")).expect(status).await
}

async fn decoder(daemon: &Daemon, target: &str) -> WebPDecoder<Cursor<Vec<u8>>> {
    let request = daemon.admin(&format!("GET /api/v1/thumbnails/photos/{target}"));
    let response = request.send().await.unwrap();
    let content_type = response.headers()["content-type"].clone();
    let body = response.bytes().await.unwrap().to_vec();
    assert_eq!(content_type, "image/webp", "{target}: {}", String::from_utf8_lossy(&body));
    assert_eq!(&body[12..16], b"VP8 ", "{target} must use the format that cannot hold metadata");
    WebPDecoder::new(Cursor::new(body)).unwrap()
}

async fn dimensions(daemon: &Daemon, target: &str) -> (u32, u32) {
    decoder(daemon, target).await.dimensions()
}

/// Checks a thumbnail's size, and the colours of its upper left and lower right quarters.
async fn assert_shows(daemon: &Daemon, target: &str, size: (u32, u32), colours: [[u8; 3]; 2]) {
    let mut decoder = decoder(daemon, target).await;
    assert_eq!(decoder.dimensions(), size, "{target}");
    let (width, height) = size;
    let mut pixels = vec![[0_u8; 3]; (width * height) as usize];
    decoder.read_image(pixels.as_flattened_mut()).unwrap();
    let shown = [1_u32, 3].map(|at| pixels[(height * at / 4 * width + width * at / 4) as usize]);
    let mut samples = shown.as_flattened().iter().zip(colours.as_flattened());
    assert!(samples.all(|(a, b)| a.abs_diff(*b) <= TOLERANCE), "{target} shows {shown:?}");
}

async fn downloads(daemon: &Daemon) -> u64 {
    let metrics = daemon.admin("GET /metrics").expect(200).await.body;
    let value = metrics.lines().find_map(|line| line.strip_prefix("shoal_download_objects_total "));
    value.unwrap().parse().unwrap()
}

fn grey_png(width: u32, height: u32) -> Vec<u8> {
    let mut file = Vec::new();
    let mut writer = png::Encoder::new(&mut file, width, height).write_header().unwrap();
    writer.write_image_data(&vec![99; (width * height) as usize]).unwrap();
    writer.finish().unwrap();
    file
}

#[tokio::test]
async fn a_thumbnail_follows_its_object_and_version() {
    let daemon = Daemon::start(&[]).await;
    let old = put(&daemon, "a", &grey_png(3000, 60), 201).await;
    assert_eq!(dimensions(&daemon, "a").await, (400, 8));
    assert_eq!(dimensions(&daemon, "a?large").await, (1500, 30));

    put(&daemon, "a", JPEG, 200).await;
    assert_eq!(dimensions(&daemon, "a").await, (128, 64));
    let (version, cid) = (old.text("version"), old.text("cid"));
    assert_eq!(dimensions(&daemon, &format!("a?version={version}")).await, (400, 8));
    get(&daemon, &format!("a?cid={cid}"), 412).await;
    let pinned = get(&daemon, &format!("a?version={version}&cid={cid}"), 200).await;
    assert!(pinned.header("cache-control").starts_with("private, max-age="));
    assert!(pinned.header("vary").contains("Cookie"));

    let current = get(&daemon, "a", 200).await;
    assert_eq!(current.header("cache-control"), "private, no-cache");
    let again = daemon.admin("GET /api/v1/thumbnails/photos/a");
    again.header("if-none-match", current.header("etag")).expect(304).await;
    daemon.admin("DELETE /api/v1/objects/photos/a").expect(200).await;
    get(&daemon, "a", 404).await;
}

#[tokio::test]
async fn a_file_is_read_once_whether_or_not_it_is_an_image() {
    let daemon = Daemon::start(&[]).await;
    for (key, file, status) in [("good", PNG, 200), ("bad", &PNG[..60], 400)] {
        put(&daemon, key, file, 201).await;
        put(&daemon, &format!("{key}-copy"), file, 201).await;
        let before = downloads(&daemon).await;
        join_all((0..8).map(|_| get(&daemon, key, status))).await;
        get(&daemon, &format!("{key}-copy"), status).await;
        assert_eq!(downloads(&daemon).await, before + 1, "{key}");
    }
    // Large thumbnails are kept only on disk.
    let before = downloads(&daemon).await;
    get(&daemon, "good?large", 200).await;
    get(&daemon, "good-copy?large", 200).await;
    assert_eq!(downloads(&daemon).await, before + 1);
}

#[tokio::test]
#[ignore = "needs ffmpeg and heif-thumbnailer"]
async fn a_refusal_gives_its_reason() {
    let daemon = Daemon::start(&[]).await;
    for (key, file, reason) in [
        ("empty", Vec::new(), "not a JPEG"),
        ("text", b"plain text".to_vec(), "not a JPEG"),
        ("wide", grey_png(40_000, 1), "32768 per side"),
        ("tiff", b"II*\0".to_vec(), "corrupt"),
        ("heic", sample("phone.heic")[..200].to_vec(), "corrupt"),
        ("video", sample("phone.mp4")[..200].to_vec(), "corrupt"),
    ] {
        put(&daemon, key, &file, 201).await;
        let detail = get(&daemon, key, 400).await.text("detail");
        assert!(detail.contains(reason), "{detail}");
    }
}

#[tokio::test]
async fn camera_and_editor_files_are_upright_and_have_the_right_colours() {
    let daemon = Daemon::start(&[]).await;
    for (name, size) in [
        ("phone.jpg", (64, 128)),
        ("adobe.jpg", (128, 64)),
        ("adobe-exif.jpg", (128, 64)),
        ("cmyk.jpg", (128, 64)),
        ("ycck.jpg", (128, 64)),
        ("cmyk-profile.jpg", (128, 64)),
        ("16-bit.png", (128, 64)),
        ("p3.webp", (128, 64)),
        ("animated.webp", (128, 64)),
        ("rotated.tif", (64, 128)),
        ("16-bit.tif", (128, 64)),
        ("jpeg.tif", (128, 64)),
        ("cmyk.tif", (128, 64)),
    ] {
        put(&daemon, name, &sample(name), 201).await;
        assert_shows(&daemon, name, size, RED_AND_BLUE).await;
    }
    put(&daemon, "fax", &sample("fax.tif"), 201).await;
    assert_shows(&daemon, "fax", (128, 64), [[0; 3], [255; 3]]).await;
}

#[tokio::test]
#[ignore = "needs ffmpeg, heif-thumbnailer and pdftoppm"]
async fn the_systems_programs_render_heic_photos_videos_and_pdfs() {
    let daemon = Daemon::start(&[]).await;
    for (name, size) in [
        // The first file's own preview is large enough to be used, but the second's is not.
        ("phone.heic", (160, 320)),
        ("nclx.heic", (400, 200)),
        ("phone.mp4", (64, 128)),
        ("fade.mp4", (128, 64)),
        ("clip.webm", (128, 64)),
        ("pages.pdf", (400, 200)),
    ] {
        put(&daemon, name, &sample(name), 201).await;
        assert_shows(&daemon, name, size, RED_AND_BLUE).await;
    }
    assert_shows(&daemon, "phone.heic?large", (512, 1024), RED_AND_BLUE).await;

    // Samsung phones describe the images after their data. The first description becomes padding.
    let mut late = sample("phone.heic");
    let [start, end] =
        [b"meta", b"mdat"].map(|kind| late.windows(4).position(|it| it == kind).unwrap() - 4);
    let padded = late.len() + (1 << 20);
    late.extend(b"\0\x10\0\0free");
    late.resize(padded, 0);
    late.extend_from_within(start..end);
    late[start + 4..][..4].copy_from_slice(b"free");
    put(&daemon, "late", &late, 201).await;
    assert_shows(&daemon, "late?large", (512, 1024), RED_AND_BLUE).await;
}

#[tokio::test]
#[ignore = "needs ffmpeg"]
async fn files_that_exceed_the_daemons_own_limits_have_thumbnails() {
    let mut progressive = Vec::new();
    GzDecoder::new(sample("52-megapixels.jpg.gz").as_slice())
        .read_to_end(&mut progressive)
        .unwrap();
    let mut padded = sample("adobe.jpg");
    padded.resize((32 << 20) + 1, 0);

    // Pads the media data, which moves the index beyond the part that is read in sequence.
    let mut video = sample("phone.mp4");
    let [media_start, index_start] =
        [b"mdat", b"moov"].map(|kind| video.windows(4).position(|it| it == kind).unwrap() - 4);
    let index = video.split_off(index_start);
    video[media_start..][..4].copy_from_slice(&(20_u32 << 20).to_be_bytes());
    video.resize(media_start + (20 << 20), 0);
    video.extend(index);

    let daemon = Daemon::start(&[]).await;
    for (key, file, size) in [
        ("progressive", progressive, (400, 200)),
        ("padded", padded, (128, 64)),
        ("video", video, (64, 128)),
    ] {
        put(&daemon, key, &file, 201).await;
        assert_shows(&daemon, key, size, RED_AND_BLUE).await;
    }
}
