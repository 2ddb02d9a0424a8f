//! Shows a desktop notification through the system's own program.
#![expect(clippy::disallowed_methods, reason = "the client waits in real time")]

use std::time::Duration;

use quick_xml::escape::partial_escape;
use tokio::process::Command;
use tokio::time::timeout;

use crate::platform::names::System;

const PROGRAM_TIMEOUT: Duration = Duration::from_secs(30);
const TITLE: &str = "Shoal needs your attention";
const BUS_CALL: &str = "--user call org.freedesktop.Notifications /org/freedesktop/Notifications \
    org.freedesktop.Notifications Notify susssasa{sv}i Shoal 0 dialog-warning";
const APPLESCRIPT: &str =
    "on run argv\ndisplay notification (item 2 of argv) with title (item 1 of argv)\nend run";
const POWERSHELL: &str = "Add-Type -AssemblyName System.Windows.Forms, System.Drawing; \
    $icon = New-Object Windows.Forms.NotifyIcon; $icon.Icon = [Drawing.SystemIcons]::Warning; \
    $icon.Visible = $true; $icon.ShowBalloonTip(10000, $env:TITLE, $env:BODY, 'Warning'); \
    Start-Sleep 10; $icon.Dispose()";

/// Returns whether the desktop took the notification. File names never become script or markup.
pub async fn show(body: &str) -> bool {
    match System::CURRENT {
        System::Linux => {
            let body = partial_escape(body).into_owned();
            // `notify-send` expands backslash escapes.
            let escaped = body.replace('\\', r"\\");
            let arguments = [TITLE, body.as_str(), "0", "0", "0"];
            run(Command::new("notify-send").args(["-a", "Shoal", "-t", "0", TITLE]).arg(escaped))
                .await
                || run(Command::new("busctl").args(BUS_CALL.split(' ')).args(arguments)).await
        }
        System::MacOs => {
            run(Command::new("osascript").args(["-e", APPLESCRIPT, TITLE, body])).await
        }
        System::Windows => {
            let arguments = ["-NoProfile", "-Command", POWERSHELL];
            run(Command::new("powershell").args(arguments).env("TITLE", TITLE).env("BODY", body))
                .await
        }
    }
}

async fn run(command: &mut Command) -> bool {
    let ended = timeout(PROGRAM_TIMEOUT, command.kill_on_drop(true).output()).await;
    matches!(ended, Ok(Ok(output)) if output.status.success())
}
