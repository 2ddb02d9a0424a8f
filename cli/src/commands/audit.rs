//! `shoal audit`: prints the log of administrative actions.

use cli_base::failure::Failure;
use cli_base::output;
use cli_client::endpoint::Endpoints;
use cli_client::listing::Pages;
use cli_client::request::ApiRequest;
use protocol_api::{AuditLog, AuditRecord};

use crate::args::AuditArgs;

pub(crate) async fn run(
    endpoints: &Endpoints,
    args: &AuditArgs,
    json: bool,
) -> Result<(), Failure> {
    let request = ApiRequest::get("audit", "read the audit log");
    let mut pages = Pages::new(endpoints, request, args.limit, args.after.clone());
    let mut log = AuditLog { entries: Vec::new(), next: None };
    while let Some(page) = pages.next::<AuditLog>().await? {
        log.entries.extend(page.entries);
        log.next = page.next;
    }
    if json {
        return output::json(&log);
    }
    let row = |AuditRecord { id, time, user, token, detail, .. }| {
        let dash = || "-".to_owned();
        [id, time, user.unwrap_or_else(dash), token.unwrap_or_else(dash), detail]
    };
    let rows: Vec<_> = log.entries.into_iter().map(row).collect();
    output::table(["ID", "TIME", "USER", "TOKEN", "ACTION"], &rows)?;
    pages.print_cursor()
}
