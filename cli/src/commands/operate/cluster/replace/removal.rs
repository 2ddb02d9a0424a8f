//! The requests that take the old machine out of the cluster. Each can be repeated.

use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use cli_client::status::Snapshot;
use protocol_api::Capacity;
use protocol_base::{Fault, Kind};
use reqwest::Method;

use super::super::member_removal;
use super::step::Replacement;

/// Refuses to take the old machine out if the others cannot hold the data.
pub(super) fn check_room(snapshot: &Snapshot, plan: &Replacement) -> Result<(), Fault> {
    let Some(shortage) = Capacity::shortage_without(&snapshot.status, &plan.old_id) else {
        return Ok(());
    };
    let detail = format!(
        "{shortage}; {} was left as it is. Add a disk and run this again, or drain and remove the small machine and join a larger one",
        plan.old_name
    );
    Err(Fault::new(Kind::Conflict, detail))
}

pub(super) async fn drain(endpoints: &Endpoints, plan: &Replacement) -> Result<(), Fault> {
    let path = format!("cluster/peers/{}/drain", segment(&plan.old_id));
    let request = ApiRequest::write(Method::POST, path, format!("drain {}", plan.old_name));
    unless_removed(request.execute(endpoints).await)
}

/// Never forces, so the cluster refuses if an undrained peer has come back, or has the only copy of a file.
pub(super) async fn remove(endpoints: &Endpoints, plan: &Replacement) -> Result<(), Fault> {
    let removal = member_removal::remove(endpoints, &plan.old_id, &plan.old_name, false);
    unless_removed(Box::pin(removal).await)
}

fn unless_removed(result: Result<(), Fault>) -> Result<(), Fault> {
    match result {
        // The status can list a member for a moment after its removal.
        Err(fault) if fault.kind == Kind::NotFound => Ok(()),
        result => result,
    }
}
