//! The CPU time that a cluster spends on a set of PDFs, compared with running `pdftotext` on each.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, ensure};
use protocol_base::{Cid, Codec};
use reqwest::Method;
use serde_json::json;
use tokio::process::Command;

use super::Testbed;
use super::backfill::{wait_until_indexed, wait_until_quiet};
use super::figures::ContentFigures;
use crate::chaos::contents::api;
use crate::process;

const BUCKET: &str = "pdfs";
const CPU_RATIO_MAX: f64 = 1.5;

pub(super) async fn measure(
    testbed: &Testbed<'_>,
    dir: &Path,
    figures: &mut ContentFigures,
) -> anyhow::Result<()> {
    let mut pdfs = BTreeMap::new();
    find_pdfs(&std::path::absolute(dir)?, &mut pdfs)
        .with_context(|| format!("cannot read {}", dir.display()))?;
    let count = u32::try_from(pdfs.len())?;
    ensure!(count > 0, "{} contains no PDF", dir.display());
    figures.record("distinct PDFs", count.into());
    let baseline = run_pdftotext(&pdfs, figures).await?;

    let http = &testbed.http;
    let url = testbed.url(0);
    for (number, path) in pdfs.values().enumerate() {
        api::put(http, url, &format!("{BUCKET}/{number}.pdf"), fs::read(path)?).await?;
    }
    wait_until_quiet(testbed).await?;
    let children_before = testbed.sum_cpu_s(process::children_cpu_s)?;
    let daemons_before = testbed.sum_cpu_s(process::cpu_s)?;
    api::index_bucket(http, Method::PATCH, url, BUCKET).await?;
    let skipped = wait_until_indexed(&testbed.http, &testbed.urls, BUCKET, count).await?;
    let children = testbed.sum_cpu_s(process::children_cpu_s)? - children_before;
    let daemons = testbed.sum_cpu_s(process::cpu_s)? - daemons_before;
    figures.record("extraction: skipped PDFs", skipped.into());
    figures.record("extraction: CPU of child processes, s", children);
    figures.record("extraction: CPU of all daemons, with indexing, s", daemons);
    ensure!(baseline.min(children) > 0.0, "the CPU time is too short to measure; add more PDFs");
    figures.check("CPU of child processes / pdftotext", children / baseline, CPU_RATIO_MAX);

    // The later parts start without an indexed bucket, and their queries must not match a PDF.
    let request = http.request(Method::PATCH, &format!("{url}/api/v1/buckets/{BUCKET}"));
    request.json(&json!({ "index_contents": false })).send().await?.error_for_status()?;
    Ok(())
}

/// Collects PDFs by their hash, because a cluster extracts equal files once.
fn find_pdfs(dir: &Path, pdfs: &mut BTreeMap<Cid, PathBuf>) -> std::io::Result<()> {
    for entry in dir.read_dir()? {
        let entry = entry?;
        let path = entry.path();
        if entry.file_type()?.is_dir() {
            find_pdfs(&path, pdfs)?;
        } else if path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("pdf")) {
            pdfs.insert(Cid::of(Codec::Raw, &fs::read(&path)?), path);
        }
    }
    Ok(())
}

/// Returns the CPU time in seconds.
async fn run_pdftotext(
    pdfs: &BTreeMap<Cid, PathBuf>,
    figures: &mut ContentFigures,
) -> anyhow::Result<f64> {
    let cpu_s = || process::children_cpu_s(std::process::id()).context("cannot read the CPU time");
    let before = cpu_s()?;
    let mut failures = 0_u32;
    for path in pdfs.values() {
        let mut command = Command::new("pdftotext");
        command.arg("-q").arg(path).arg("-").stdout(Stdio::null()).kill_on_drop(true);
        let status = command.status().await.context("cannot run pdftotext from poppler-utils")?;
        failures += u32::from(!status.success());
    }
    let seconds = cpu_s()? - before;
    figures.record("pdftotext: failed PDFs", failures.into());
    figures.record("pdftotext: CPU, s", seconds);
    Ok(seconds)
}
