//! Keeps the public module paths, such as `node::api`, in log filters and log lines. The events of
//! the nested crates carry their own crate names.

use std::io::{self, Write};

use tracing::Metadata;
use tracing_subscriber::fmt::MakeWriter;

/// Pairs a prefix of a public module path with the prefix of its log target.
const TARGETS: [(&str, &str); 6] = [
    ("node::config", "node_api::config"),
    ("node::api", "node_api"),
    ("node::", "node_peer::"),
    ("node::", "node_services::"),
    ("node::", "node_drivers::"),
    ("node::", "node_runtime::"),
];

/// Repeats each directive of `filter` for the crates that may hold its module. A bare `node` already
/// matches every nested crate, because a filter matches targets by prefix.
pub(crate) fn translate(filter: &str) -> String {
    let directives = filter.split(',').flat_map(|directive| {
        let nested = TARGETS.iter().filter_map(|(path, target)| {
            Some(format!("{target}{}", directive.strip_prefix(path)?))
        });
        nested.chain([directive.to_owned()])
    });
    directives.collect::<Vec<_>>().join(",")
}

/// Writes log lines to standard error, with each event's target replaced by its public path.
#[derive(Default)]
pub(crate) struct LogWriter {
    target: String,
    public_path: Option<String>,
}

impl MakeWriter<'_> for LogWriter {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        Self::default()
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> Self {
        let target = event.target().to_owned();
        let public_path = TARGETS
            .iter()
            .find_map(|(path, prefix)| Some(format!("{path}{}", target.strip_prefix(prefix)?)));
        Self { target, public_path }
    }
}

impl Write for LogWriter {
    // The formatter passes each event in one call.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        match &self.public_path {
            Some(path) => {
                let renamed = String::from_utf8_lossy(line).replace(&self.target, path);
                io::stderr().write_all(renamed.as_bytes())?;
            }
            None => io::stderr().write_all(line)?,
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}
