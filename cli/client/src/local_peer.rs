//! Finds the administration socket of the peer on this machine.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cli_base::failure::io_fault;
use cli_base::output;
use etcetera::BaseStrategy;
use protocol_api::ADMIN_SOCKET;
use protocol_base::{Fault, Kind};

use crate::profile;
use crate::token::Token;

const SYSTEM_CONFIG: &str = "/etc/shoal/shoald.toml";

/// The socket in a peer's data directory.
#[derive(Clone, Debug)]
pub(crate) struct Socket {
    pub(crate) path: PathBuf,
    #[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "peers run only on Linux"))]
    directory: Arc<File>,
}

impl Socket {
    fn open(data_dir: &Path) -> Result<Self, Fault> {
        let directory = File::open(data_dir)
            .map_err(|error| io_fault("cannot open the data directory", data_dir, &error))?;
        Ok(Self { path: data_dir.join(ADMIN_SOCKET), directory: Arc::new(directory) })
    }

    /// Makes a client send every request to this socket, which must outlive it.
    pub(crate) fn attach(&self, builder: reqwest::ClientBuilder) -> reqwest::ClientBuilder {
        // A socket's address holds only 107 bytes, so it names the directory by a descriptor.
        #[cfg(target_os = "linux")]
        let builder = builder
            .unix_socket(cli_base::platform::descriptor_path(&self.directory).join(ADMIN_SOCKET));
        builder
    }
}

/// Returns the socket to use in place of the default endpoint, which would get `token`.
pub(crate) fn find(token: &Token) -> Result<Option<Socket>, Fault> {
    if !cfg!(target_os = "linux") {
        return Ok(None);
    }
    if let Some(data_dir) = variable("SHOAL_DATA_DIR") {
        return has_socket(&data_dir).then(|| Socket::open(&data_dir)).transpose();
    }
    let default_dir = etcetera::choose_base_strategy().ok().map(|it| it.data_dir().join("shoal"));
    for file in config_files(token) {
        let text = match fs::read_to_string(&file) {
            Ok(text) => text,
            Err(error)
                if error.kind() == ErrorKind::PermissionDenied
                    && file == Path::new(SYSTEM_CONFIG) =>
            {
                let detail = "you are not logged in; run `shoal login`, or use sudo to administer the peer on this machine";
                return Err(Fault::new(Kind::Denied, detail));
            }
            Err(error) if variable("SHOAL_CONFIG").is_some() || file.exists() => {
                warn_of_unreadable(&file, &error);
                continue;
            }
            Err(_) => continue,
        };
        let text = text.trim_start_matches('\u{feff}');
        let settings: toml::Table = toml::from_str(text).map_err(|error| {
            let reason = profile::describe(&error, text);
            Fault::new(Kind::Invalid, format!("cannot read {}: {reason}", file.display()))
        })?;
        let setting = |name: &str| settings.get(name).and_then(toml::Value::as_str);
        let data_dir = setting("data-dir").map(PathBuf::from).or_else(|| default_dir.clone());
        // The peer's working directory is unknown, and this one may hold someone else's socket.
        let data_dir = data_dir.filter(|it| it.is_absolute() || variable("SHOAL_CONFIG").is_some());
        // A peer that serves HTTPS is not at the default endpoint, so report that its socket is missing.
        if let Some(data_dir) =
            data_dir.filter(|it| setting("tls") == Some("auto") || has_socket(it))
        {
            return Socket::open(&data_dir).map(Some);
        }
    }
    Ok(None)
}

/// Returns whether this user can read the configuration of a peer on this machine.
pub(crate) fn is_configured() -> bool {
    config_files(&Token::None).iter().any(|file| File::open(file).is_ok())
}

fn has_socket(data_dir: &Path) -> bool {
    let exists = data_dir.join(ADMIN_SOCKET).try_exists();
    exists.inspect_err(|error| warn_of_unreadable(data_dir, error)).unwrap_or(false)
}

fn warn_of_unreadable(path: &Path, error: &io::Error) {
    let reason = io_fault("cannot read", path, error).detail;
    output::warning(&format!("not using the local peer's socket: {reason}"));
}

fn config_files(token: &Token) -> Vec<PathBuf> {
    if let Some(file) = variable("SHOAL_CONFIG") {
        return vec![file];
    }
    let mut files = Vec::from_iter(profile::directory().map(|it| it.join("shoald.toml")));
    // A peer that this user started by hand comes before anyone else's.
    if matches!(token, Token::None) {
        files.push(SYSTEM_CONFIG.into());
        files.extend(home_before_sudo().map(|home| home.join(".config/shoal/shoald.toml")));
    }
    files
}

fn variable(name: &str) -> Option<PathBuf> {
    std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from)
}

fn home_before_sudo() -> Option<PathBuf> {
    let prefix = format!("{}:", variable("SUDO_USER")?.display());
    let users = fs::read_to_string("/etc/passwd").ok()?;
    users.lines().find(|line| line.starts_with(&prefix))?.split(':').nth(5).map(PathBuf::from)
}
