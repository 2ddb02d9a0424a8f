//! `shoal du`: adds up the sizes of the current files in a folder.

use cli_base::failure::Failure;
use cli_base::target::BucketPrefix;
use cli_base::{human, output};
use cli_client::endpoint::Endpoints;
use cli_client::listing::{Pages, list_request};
use cli_client::metadata::read_object;
use protocol_api::Listing;
use protocol_base::{Fault, Kind};
use serde_json::json;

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
    while let Some(page) = pages.next::<Listing>().await? {
        for object in page.objects {
            is_folder = true;
            files += u64::from(!object.key.is_some_and(|key| key.ends_with('/')));
            bytes = bytes.saturating_add(object.size);
        }
    }
    if let Some(file) = file.filter(|_| !is_folder) {
        (files, bytes) = (1, read_object(endpoints, &file, None).await?.size);
    }
    if json {
        return output::json(&json!({ "files": files, "bytes": bytes }));
    }
    let (size, files) = (output::bytes_text(bytes), human::count(files, "file"));
    output::line(&output::plain(&format!("{size} in {files}  {place}")))
}
