//! `shoal audit`: prints the log of administrative actions.

use cli_base::failure::Failure;
use cli_base::output;
use cli_client::endpoint::Endpoints;
use cli_client::listing::Pages;
use cli_client::request::ApiRequest;
use protocol_api::{AuditLog, AuditRecord};

use crate::args::AuditArgs;
use crate::render::peers::MachineNames;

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
    let names = MachineNames::fetch(endpoints).await;
    let rows =
        log.entries.into_iter().map(|AuditRecord { id, time, user, token, detail, .. }| {
            let [user, token] = [user, token].map(|it| it.unwrap_or_else(|| "-".to_owned()));
            [id, output::time_text(&time), user, token, names.apply(&detail)]
        });
    if output::shows_ids() {
        output::table(["ID", "TIME", "USER", "TOKEN", "ACTION"], &rows.collect::<Vec<_>>())?;
    } else {
        let rows = rows.map(|[_, time, user, _, action]| [time, user, action]);
        output::table(["TIME", "USER", "ACTION"], &rows.collect::<Vec<_>>())?;
    }
    pages.print_cursor()
}
