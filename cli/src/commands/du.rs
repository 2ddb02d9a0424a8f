//! `shoal du`: adds up the sizes of the current files in a folder.

use std::collections::BTreeMap;

use cli_base::failure::Failure;
use cli_base::target::BucketPrefix;
use cli_base::{human, output};
use cli_client::endpoint::Endpoints;
use cli_client::listing::{Pages, list_request};
use cli_client::metadata::read_object;
use protocol_api::Listing;
use protocol_base::{Fault, Kind};
use serde_json::json;

/// A terminal also shows the size of each subfolder, if there are at most this many.
const SUBFOLDERS_MAX: usize = 1_000;

pub(super) async fn run(
    endpoints: &Endpoints,
    place: Option<&BucketPrefix>,
    json: bool,
) -> Result<(), Failure> {
    let place = match place {
        Some(place) => place.clone(),
        None => BucketPrefix { bucket: super::home::name(endpoints).await?, prefix: String::new() },
    };
    let (file, folder) = place.exact_and_folder().map_err(|it| Fault::new(Kind::Invalid, it))?;
    let mut pages = Pages::new(endpoints, list_request(&folder, false), None, None);
    let (mut files, mut bytes, mut is_folder) = (0_u64, 0_u64, false);
    let mut subfolders = BTreeMap::<String, u64>::new();
    while let Some(page) = pages.next::<Listing>().await? {
        for object in page.objects {
            is_folder = true;
            let key = object.key.unwrap_or_default();
            files += u64::from(!key.ends_with('/'));
            let relative = key.strip_prefix(&folder.prefix).unwrap_or_default();
            if let Some((name, _)) = relative.split_once('/') {
                let size = subfolders.entry(name.to_owned()).or_default();
                *size = size.saturating_add(object.size);
            }
            if subfolders.len() > SUBFOLDERS_MAX + 1 {
                subfolders.pop_last();
            }
            bytes = bytes.saturating_add(object.size);
        }
    }
    if let Some(file) = file.filter(|_| !is_folder) {
        (files, bytes) = (1, read_object(endpoints, &file, None).await?.size);
    }
    if json {
        return output::json(&json!({ "files": files, "bytes": bytes }));
    }
    if output::is_terminal() && subfolders.len() > SUBFOLDERS_MAX {
        output::warning(&format!(
            "it has over {SUBFOLDERS_MAX} folders, so only the total is shown"
        ));
    } else if output::is_terminal() && !subfolders.is_empty() {
        let row = |(name, bytes)| [output::bytes_text(bytes), format!("{name}/")];
        output::table(["SIZE", "FOLDER"], &Vec::from_iter(subfolders.into_iter().map(row)))?;
    }
    let (size, files) = (output::bytes_text(bytes), human::count(files, "file"));
    output::line(&output::plain(&format!("{size} in {files}  {place}")))
}
