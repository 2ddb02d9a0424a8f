//! Tests that a broken system program is reported, blames no file, and is used once it is repaired.

use std::fs;

use serde_json::{Value, json};

use super::{Daemon, get, put, wait_for};

const BROKEN_PROGRAMS: &str = "printf '#!/bin/bash\\nexit 1' >script && install -D script bin/pdftotext \
    && install script bin/heif-thumbnailer && export PATH=\"$PWD/bin\"";

fn broken_programs(daemon: &Daemon) -> Value {
    let status = get(daemon, "status");
    status["peer_details"][status["peer_id"].as_str().unwrap()]["broken_programs"].clone()
}

#[test]
#[ignore = "long"]
fn a_pdf_waits_for_the_repair_of_pdftotext() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(dir.path(), BROKEN_PROGRAMS, &[]);
    daemon.retry("PUT /api/v1/buckets/docs", r#"{"index_contents":true}"#);
    put(&daemon, "a.pdf", b"%PDF-1.4\nbeyond the built-in parser");
    let file = wait_for("the file", || get(&daemon, "text-failures")["files"].get(0).cloned());
    assert_eq!((&file["reason"], &file["can_retry"]), (&json!("needs_program"), &json!(false)));
    // No file has needed the HEIC decoder, so only its trial at startup can report it.
    for program in ["pdftotext", "heif-thumbnailer"] {
        wait_for(program, || broken_programs(&daemon).get(program).map(drop));
    }

    fs::write(dir.path().join("bin/pdftotext"), "#!/bin/bash\necho Shoal of herring").unwrap();
    wait_for("the hit", || (get(&daemon, "search?q=herring")["total"] == 1).then_some(()));
    daemon.wait_until("the report", || broken_programs(&daemon).get("pdftotext").is_none());
    assert_eq!(get(&daemon, "text-failures")["files"], json!([]));
}
