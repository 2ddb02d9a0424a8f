//! Generates each system's service file and the commands that install and remove it, without I/O.

use std::path::PathBuf;

use cli_base::platform::names::System;
use quick_xml::escape::partial_escape;

const SYSTEMD_UNIT: &str = "shoal-folders.service";
const LAUNCHD_LABEL: &str = "shoal.folders";
const WINDOWS_RUN_KEY: &str = r"HKCU\Software\Microsoft\Windows\CurrentVersion\Run";
const WINDOWS_RUN_VALUE: &str = "ShoalFolders";
/// The longest command line that the `Run` key supports, in UTF-16 code units.
const WINDOWS_COMMAND_MAX: usize = 260;

/// Where the client and the user's files are.
#[derive(Debug)]
pub(super) struct Installation {
    pub(super) program: String,
    pub(super) home: String,
    pub(super) config_home: String,
    /// The names and values of the XDG variables that are set. The client ignores them on Windows.
    pub(super) variables: Vec<(&'static str, String)>,
}

#[derive(Debug)]
pub(super) struct ServiceDefinition {
    /// The file to write before `install` runs, and to delete after `uninstall`.
    pub(super) file: Option<ServiceFile>,
    pub(super) install: Vec<ManagerCommand>,
    pub(super) uninstall: Vec<ManagerCommand>,
}

#[derive(Debug)]
pub(super) struct ServiceFile {
    pub(super) path: PathBuf,
    pub(super) text: String,
}

/// One call to the system's service manager.
#[derive(Debug)]
pub(super) struct ManagerCommand {
    pub(super) program: &'static str,
    pub(super) arguments: Vec<String>,
    /// Whether the command removes something that may not exist.
    pub(super) may_fail: bool,
}

fn required(program: &'static str, arguments: &[&str]) -> ManagerCommand {
    let arguments = arguments.iter().copied().map(str::to_owned).collect();
    ManagerCommand { program, arguments, may_fail: false }
}

fn optional(program: &'static str, arguments: &[&str]) -> ManagerCommand {
    ManagerCommand { may_fail: true, ..required(program, arguments) }
}

impl Installation {
    /// Returns the service for `system`, or the reason why it cannot represent a path.
    pub(super) fn define(&self, system: System) -> Result<ServiceDefinition, String> {
        let mut paths = self.variables.iter().map(|(_, value)| value).chain([&self.program]);
        if let Some(path) = paths.find(|path| path.contains(char::is_control)) {
            return Err(format!("the path {path:?} contains a control character"));
        }
        match system {
            System::Linux => Ok(self.systemd_unit()),
            System::MacOs => Ok(self.launchd_agent()),
            System::Windows => self.logon_entry(),
        }
    }

    fn systemd_unit(&self) -> ServiceDefinition {
        // systemd rejects quotes and backslashes in the path of an executable, but not in an
        // argument. It expands `$` only in command lines.
        let program = systemd_quote(&self.program).replace('$', "$$");
        let mut environment = String::new();
        for (name, value) in &self.variables {
            let assignment = systemd_quote(&format!("{name}={value}"));
            environment += &format!("Environment={assignment}\n");
        }
        let text = format!(
            r#"[Unit]
Description=Shoal folder sync

[Service]
ExecStart=/bin/sh -c 'exec "$$0" folder run' {program}
{environment}SyslogIdentifier=shoal
Restart=on-failure
RestartSec=10

[Install]
WantedBy=default.target
"#
        );
        let path = format!("{}/systemd/user/{SYSTEMD_UNIT}", self.config_home);
        ServiceDefinition {
            install: vec![
                // The full path also works if systemd has another XDG_CONFIG_HOME than the shell.
                required("systemctl", &["--user", "enable", &path]),
                required("systemctl", &["--user", "restart", SYSTEMD_UNIT]),
            ],
            uninstall: vec![
                optional("systemctl", &["--user", "stop", SYSTEMD_UNIT]),
                required("systemctl", &["--user", "disable", SYSTEMD_UNIT]),
            ],
            file: Some(ServiceFile { path: path.into(), text }),
        }
    }

    fn launchd_agent(&self) -> ServiceDefinition {
        let program = partial_escape(&self.program);
        let mut environment = String::new();
        for (name, value) in &self.variables {
            environment += &format!("<key>{name}</key><string>{}</string>", partial_escape(value));
        }
        let text = format!(
            r#"<?xml version="1.0" encoding="UTF-8"?>
<plist version="1.0">
<dict>
  <key>Label</key><string>{LAUNCHD_LABEL}</string>
  <key>ProgramArguments</key>
  <array><string>{program}</string><string>folder</string><string>run</string></array>
  <key>EnvironmentVariables</key><dict>{environment}</dict>
  <key>RunAtLoad</key><true/>
  <key>KeepAlive</key><dict><key>SuccessfulExit</key><false/></dict>
</dict>
</plist>
"#
        );
        let path = format!("{}/Library/LaunchAgents/{LAUNCHD_LABEL}.plist", self.home);
        ServiceDefinition {
            install: vec![
                optional("launchctl", &["unload", &path]),
                required("launchctl", &["load", "-w", &path]),
                // `load` can exit with 0 after a failure.
                required("launchctl", &["list", LAUNCHD_LABEL]),
            ],
            uninstall: vec![optional("launchctl", &["unload", &path])],
            file: Some(ServiceFile { path: path.into(), text }),
        }
    }

    /// Starts the runner through PowerShell, which hides its console window.
    fn logon_entry(&self) -> Result<ServiceDefinition, String> {
        let program = powershell_quote(&self.program);
        let script = format!("Start-Process {program} 'folder run' -WindowStyle Hidden");
        // A Windows path cannot contain a double quote.
        let line = format!("powershell.exe -NoProfile -WindowStyle Hidden -Command \"{script}\"");
        if line.encode_utf16().count() > WINDOWS_COMMAND_MAX {
            return Err(format!("the path {} is too long for a logon entry", self.program));
        }
        Ok(ServiceDefinition {
            file: None,
            install: vec![
                required(
                    "reg.exe",
                    &["add", WINDOWS_RUN_KEY, "/v", WINDOWS_RUN_VALUE, "/f", "/d", &line],
                ),
                required("powershell.exe", &["-NoProfile", "-Command", &script]),
            ],
            uninstall: vec![optional(
                "reg.exe",
                &["delete", WINDOWS_RUN_KEY, "/v", WINDOWS_RUN_VALUE, "/f"],
            )],
        })
    }
}

fn systemd_quote(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', r"\\").replace('"', "\\\"").replace('%', "%%"))
}

/// Quotes a literal string. PowerShell also ends one at a typographic single quote.
fn powershell_quote(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        if matches!(character, '\'' | '\u{2018}'..='\u{201b}') {
            escaped.push(character);
        }
        escaped.push(character);
    }
    format!("'{escaped}'")
}

#[cfg(test)]
mod tests {
    use super::{Installation, System};

    fn installation(program: &str, cache: &str) -> Installation {
        Installation {
            program: program.to_owned(),
            home: "/home/ann".to_owned(),
            config_home: "/config".to_owned(),
            variables: vec![("XDG_CACHE_HOME", cache.to_owned())],
        }
    }

    #[test]
    fn a_systemd_unit_escapes_quotes_specifiers_and_variables() {
        let path = r#"/a b/"%h\$X"#;
        let service = installation(path, path).define(System::Linux).unwrap();
        let text = service.file.unwrap().text;
        for expected in [
            r#"ExecStart=/bin/sh -c 'exec "$$0" folder run' "/a b/\"%%h\\$$X""#,
            r#"Environment="XDG_CACHE_HOME=/a b/\"%%h\\$X""#,
        ] {
            assert!(text.lines().any(|line| line == expected), "{text}");
        }
        let unit = "/config/systemd/user/shoal-folders.service";
        assert_eq!(service.install[0].arguments, ["--user", "enable", unit]);
    }

    #[test]
    fn a_launchd_agent_escapes_markup() {
        let service = installation("/R&D/shoal", "/<c>").define(System::MacOs).unwrap();
        let text = service.file.unwrap().text;
        assert!(text.contains("<string>/R&amp;D/shoal</string><string>folder</string>"));
        assert!(text.contains("<key>XDG_CACHE_HOME</key><string>/&lt;c&gt;</string>"));
        let agent = "/home/ann/Library/LaunchAgents/shoal.folders.plist";
        assert_eq!(service.install[1].arguments, ["load", "-w", agent]);
    }

    #[test]
    fn a_logon_entry_is_per_user_and_quotes_the_program() {
        let service =
            installation(r"C:\O'Neil’s $x\shoal.exe", "").define(System::Windows).unwrap();
        let script = r"Start-Process 'C:\O''Neil’’s $x\shoal.exe' 'folder run' -WindowStyle Hidden";
        let entry = &service.install[0].arguments;
        assert!(entry[1].starts_with("HKCU"));
        assert!(entry[6].ends_with(&format!("-Command \"{script}\"")));
        assert_eq!(service.install[1].arguments, ["-NoProfile", "-Command", script]);
    }

    #[test]
    fn paths_that_a_definition_cannot_hold_are_refused() {
        for system in [System::Linux, System::MacOs, System::Windows] {
            assert!(installation("/a\nb", "/cache").define(system).is_err());
        }
        assert!(installation("/shoal", "/a\nb").define(System::Linux).is_err());
        assert!(installation(&"a".repeat(200), "").define(System::Windows).is_err());
    }
}
