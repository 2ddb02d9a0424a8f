//! Tests that the programs that make thumbnails are confined, and that missing ones are reported.

use std::fs;
use std::io::ErrorKind;
use std::net::TcpListener;

use super::{Daemon, NO_PROGRAMS, NO_SPARE_MEMORY, REAL_PROGRAMS, get, put, subverting};

const VIDEO: &[u8] = include_bytes!("../../fixtures/images/phone.mp4");
const HEIC: &[u8] = include_bytes!("../../fixtures/images/phone.heic");

/// Stores a file that must get no thumbnail, and returns the response.
fn refusal(daemon: &Daemon, file: &[u8], expected_status: u16) -> String {
    daemon.retry("PUT /api/v1/objects/docs/ready", "");
    put(daemon, "file.mp4", file);
    let (status, response) =
        daemon.request(daemon.connect(), "GET /api/v1/thumbnails/docs/file.mp4", "");
    assert_eq!(status, expected_status, "{response}");
    response
}

#[test]
fn a_missing_program_is_named_in_the_refusal_and_in_the_status() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(dir.path(), NO_PROGRAMS, &[]);
    for (file, package) in
        [(VIDEO, "ffmpeg"), (HEIC, "heif-thumbnailer"), (b"%PDF-1.4".as_slice(), "poppler-utils")]
    {
        assert!(refusal(&daemon, file, 400).contains(package));
        daemon.wait_until(package, || get(&daemon, "status").to_string().contains(package));
    }
}

#[test]
fn a_small_peer_tries_a_file_that_is_too_large_for_it_only_once() {
    let dir = tempfile::tempdir().unwrap();
    // The second line of the sample, on which the program must work, is a bare comment.
    let script = "#!/bin/bash
        read -r _ && read -r line && [[ $line == % ]] && echo PNG && exit
        printf -v text %200000000s x; while :; do :; done";
    fs::write(dir.path().join("script"), script).unwrap();
    let setup = "install -D script bin/pdftoppm && export PATH=\"$PWD/bin\"";
    let daemon = Daemon::start(dir.path(), setup, &[NO_SPARE_MEMORY]);
    let [first, second] = [(); 2].map(|()| {
        assert!(refusal(&daemon, &subverting("large"), 503).contains("can spare"));
        daemon.metric("shoal_download_objects_total")
    });
    assert_eq!(second - first, 1, "only the daemon reads the file again, to find its format");
}

#[test]
#[ignore = "needs ffmpeg"]
fn a_playlist_that_is_disguised_as_a_video_is_not_followed() {
    let dir = tempfile::tempdir().unwrap();
    let private = dir.path().join("private.mp4");
    fs::write(&private, VIDEO).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/private.mp4", listener.local_addr().unwrap());
    let daemon = Daemon::start(dir.path(), REAL_PROGRAMS, &[]);
    for target in [private.display().to_string(), url] {
        let playlist =
            format!("#EXTM3U\n#EXT-X-TARGETDURATION:1\n#EXTINF:1,\n{target}\n#EXT-X-ENDLIST\n");
        assert!(refusal(&daemon, playlist.as_bytes(), 400).contains("not a JPEG"));
        // This prefix passes for the first box of an MP4 file.
        let disguised = format!("#EXTmoov\n{playlist}");
        assert!(refusal(&daemon, disguised.as_bytes(), 400).contains("corrupt"));
    }
    listener.set_nonblocking(true).unwrap();
    assert_eq!(listener.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[test]
fn a_media_decoder_cannot_reach_files_or_sockets_or_change_its_input() {
    assert_media_decoder_may("input output");
}

pub(super) fn assert_media_decoder_may(rights: &str) {
    let dir = tempfile::tempdir().unwrap();
    let secret = dir.path().join("secret");
    fs::write(&secret, "secret").unwrap();
    let path = secret.display();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    // Status 127 makes the daemon report the last line of standard error. A failed fork ends bash.
    let script = format!(
        "#!/bin/bash
        trap 'echo \"allowed:$allowed.\" >&2; exit 127' EXIT
        true </proc/self/fd/0 && allowed+=' input'
        true >/proc/self/fd/1 && allowed+=' output'
        true </proc/self/fd/7 && allowed+=' inherited'
        true <'{path}' && allowed+=' read'
        true >'{path}' && allowed+=' truncate'
        true >'{path}.new' && allowed+=' create'
        true </dev/tcp/127.0.0.1/{port} && allowed+=' connect'
        echo more >&0 && allowed+=' extend'
        (true) && allowed+=' fork'
        "
    );
    fs::write(dir.path().join("script"), script).unwrap();
    // The here-document leaves the daemon with a pipe, which Landlock does not cover.
    let setup = "exec 7<<END\nkey\nEND\ninstall -D script bin/ffmpeg && export PATH=\"$PWD/bin\"";
    let daemon = Daemon::start(dir.path(), setup, &[]);
    let response = refusal(&daemon, VIDEO, 503);
    assert!(response.contains(&format!("allowed: {rights}.")), "{response}");
    assert_eq!(fs::read_to_string(&secret).unwrap(), "secret");
}
