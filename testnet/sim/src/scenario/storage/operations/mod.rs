//! The requests that clients send. Each follows the steps of its API handler.

mod accounts;
mod buckets;
mod classes;
mod drives;
mod folders;
mod multipart;
mod notifications;
mod oidc;
mod options;
mod path_grants;
pub(super) mod reads;
pub(super) mod settings;
mod shares;
mod trash;
mod versions;
mod writes;

use futures::future::BoxFuture;
use protocol_base::Fault;

use super::client::Client;

/// One kind of request.
pub(super) struct Operation {
    pub(super) name: &'static str,
    /// Its relative frequency.
    pub(super) weight: u64,
    pub(super) run: fn(Client) -> BoxFuture<'static, Result<(), Fault>>,
}

macro_rules! operations {
    ($table:ident: $($weight:literal $module:ident::$function:ident,)*) => {
        pub(super) const $table: &[Operation] = &[$(Operation {
            name: stringify!($function),
            weight: $weight,
            run: |client| Box::pin($module::$function(client)),
        }),*];
    };
}

operations! {
    OPERATIONS:
    10 writes::native_put,
    12 writes::s3_put,
    4 writes::upload_again,
    2 writes::append,
    3 writes::native_copy,
    3 writes::s3_copy,
    3 writes::reuse_blocks,
    5 writes::rename,
    2 writes::restore,
    2 writes::pin,
    2 writes::unpin,
    5 multipart::upload_parts,
    1 multipart::replace_part,
    5 multipart::complete_multipart,
    1 multipart::abort_multipart,
    4 versions::native_delete,
    4 versions::s3_delete,
    5 versions::delete_version,
    3 versions::edit_metadata,
    3 versions::set_retention,
    2 versions::set_legal_hold,
    2 trash::set_trash_period,
    2 trash::thin_history,
    2 trash::undelete,
    1 trash::discard,
    3 trash::restore_to_time,
    2 trash::undo_activity,
    1 buckets::create_bucket,
    1 buckets::remove_bucket,
    1 buckets::claim_home,
    2 buckets::set_privacy,
    2 buckets::set_versioning,
    1 buckets::set_history_limit,
    3 buckets::set_lifecycle,
    1 buckets::set_object_lock,
    2 buckets::set_quota,
    1 buckets::set_user_quota,
    3 buckets::set_grant,
    1 buckets::set_restricted,
    2 accounts::change_group,
    2 accounts::set_group_grant,
    1 accounts::end_session,
    1 accounts::end_login,
    1 accounts::use_narrow_key,
    2 accounts::change_state,
    1 accounts::bind_token_file,
    1 oidc::change_provider,
    2 oidc::sign_in,
    2 oidc::follow_provider,
    5 settings::set_policy,
    2 settings::set_public_access,
    1 settings::set_website,
    1 settings::require_encryption,
    6 settings::write_as_anyone,
    1 options::set_cluster_url,
    1 options::set_degraded_writes,
    1 options::set_list_people,
    1 options::change_alerts,
    2 options::set_authority,
    2 options::set_acme_record,
    1 options::pause_acme,
    2 options::forget_retired_acme,
    3 shares::create_share,
    1 shares::revoke_share,
    3 shares::drop_file,
    2 shares::open_share,
    3 drives::save,
    2 drives::rename_shared,
    2 drives::rename_folder,
    2 drives::edit_late,
    7 folders::change_folder,
    4 path_grants::set_path_grant,
    2 path_grants::undo_move,
    2 path_grants::reuse_name,
    1 path_grants::replace_granted,
    1 path_grants::revoke_path_grant,
    3 path_grants::use_path_grant,
    2 path_grants::leave_share,
    2 path_grants::move_granted,
    2 path_grants::delete_granted,
    1 path_grants::remove_sharing_user,
    2 path_grants::hand_over,
    1 path_grants::hide_path_grant,
    1 notifications::change_webhook,
    2 notifications::set_notifications,
    8 reads::read_object,
    2 reads::read_by_cid,
}

operations! {
    ERASURE_OPERATIONS:
    1 options::set_wait_for_zones,
    1 options::set_part_time,
    7 classes::set_class,
    4 classes::append_to_large,
    14 classes::read_large,
    6 writes::native_put,
    6 writes::s3_put,
    1 writes::upload_again,
    1 writes::append,
    3 writes::native_copy,
    3 writes::s3_copy,
    2 writes::reuse_blocks,
    3 writes::leased_put,
    3 writes::rename,
    1 writes::restore,
    1 writes::pin,
    1 writes::unpin,
    2 multipart::upload_parts,
    3 multipart::complete_multipart,
    2 versions::native_delete,
    2 versions::s3_delete,
    9 versions::delete_version,
    2 versions::edit_metadata,
    1 versions::set_retention,
    1 buckets::create_bucket,
    1 buckets::remove_bucket,
    1 buckets::set_history_limit,
    2 reads::read_object,
}
