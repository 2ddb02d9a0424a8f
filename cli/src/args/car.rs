//! Arguments of `shoal car`.

use std::path::PathBuf;

use clap::Subcommand;
use cli_base::target::RemotePath;

#[derive(Debug, Subcommand)]
pub(crate) enum CarCommand {
    /// Write a file or directory tree as a CARv1, verifying every block
    #[command(after_help = "Examples:\n  shoal car export Photos/oslo.jpg -o oslo.car\n  \
        shoal car export bafy... | ipfs dag import\n\n\
        The root is written in the CID version that you give. An output file appears only once it is complete.")]
    Export {
        /// File or tree to export
        #[arg(value_name = "REMOTE")]
        target: RemotePath,
        /// Output file; `-` is standard output
        #[arg(short, long, value_name = "PATH", default_value = "-")]
        output: PathBuf,
        /// Object version [default: the current one]
        #[arg(long, value_name = "V")]
        version: Option<String>,
        /// Replace an existing file
        #[arg(long)]
        force: bool,
    },
    /// Verify a CARv1, store its blocks and pin its roots
    #[command(after_help = "Examples:\n  shoal car import album.car\n  \
        ipfs dag export Qm... | shoal car import -\n\n\
        Each root must be a UnixFS file or directory. If the CAR is truncated, corrupt or incomplete, nothing is \
        pinned and the exit status is 7. Imported content is private until you run `shoal publish CID`.")]
    Import {
        /// CAR file, or `-` for standard input
        #[arg(value_name = "PATH")]
        path: PathBuf,
    },
}
