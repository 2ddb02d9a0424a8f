//! Builds ZIP packages and compound files for the tests and the fuzz target.
#![allow(clippy::unwrap_used, clippy::missing_panics_doc, reason = "a panic fails the test")]

use std::io::Write as _;

use flate2::Compression;
use flate2::write::DeflateEncoder;
use rawzip::{CompressionMethod, ZipArchiveWriter};

pub fn zip(parts: &[(&str, &str)]) -> Vec<u8> {
    let mut file = Vec::new();
    let mut archive = ZipArchiveWriter::new(&mut file);
    for &(path, content) in parts {
        let builder = archive.new_file(path).compression_method(CompressionMethod::DEFLATE);
        let (mut entry, config) = builder.start().unwrap();
        let mut writer = config.wrap(DeflateEncoder::new(&mut entry, Compression::fast()));
        writer.write_all(content.as_bytes()).unwrap();
        let (encoder, descriptor) = writer.finish().unwrap();
        encoder.finish().unwrap();
        entry.finish(descriptor).unwrap();
    }
    archive.finish().unwrap();
    file
}

/// Returns a part that relates to each kind and target. The ids are `r0`, `r1` and so on.
pub fn relationships(targets: &[(&str, &str)]) -> String {
    let entries = targets.iter().enumerate().map(|(index, (kind, target))| {
        format!("<Relationship Id='r{index}' Type='types/{kind}' Target='{target}'/>")
    });
    format!("<Relationships>{}</Relationships>", entries.collect::<String>())
}

/// Returns an OLE compound file that has each stream.
pub fn compound_file(streams: &[(&str, &[u8])]) -> Vec<u8> {
    let mut file = cfb::CompoundFile::create(std::io::Cursor::new(Vec::new())).unwrap();
    for (path, content) in streams {
        file.create_storage_all(path.rsplit_once('/').unwrap_or_default().0).unwrap();
        file.create_stream(path).unwrap().write_all(content).unwrap();
    }
    file.into_inner().into_inner()
}
