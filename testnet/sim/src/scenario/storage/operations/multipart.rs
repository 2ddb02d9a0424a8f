//! S3 multipart uploads. Parts are smaller than the S3 API allows, which keeps runs cheap.

use node_peer::objects::s3;
use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::metadata::s3::{Assembly, Origin, Part, S3Op, S3Outcome};
use protocol_metadata::metadata::{Access, ObjectName, Op, Outcome};

use super::writes::{commit_put, new_object, put_of};
use crate::properties::Property;
use crate::scenario::storage::client::Client;

const PARTS_MAX: u32 = 3;

/// Starts an upload and sends its parts. Another request completes or aborts it, or none does.
pub(super) async fn upload_parts(mut client: Client) -> Result<(), Fault> {
    let name = client.name()?;
    let object = Box::new(new_object(&mut client, &name)?);
    let op = Op::S3(S3Op::CreateMultipart { name: name.clone(), object, checksum: None });
    let actor = client.actor(&name.bucket, Access::Write)?;
    let Outcome::S3(S3Outcome::MultipartCreated(id)) = client.commit(actor, op, None).await? else {
        return Err(Fault::new(Kind::Internal, "unexpected result type"));
    };
    for number in 1..=client.pick(1..=PARTS_MAX)? {
        put_part(&mut client, &name, id, number).await?;
    }
    Ok(())
}

pub(super) async fn replace_part(mut client: Client) -> Result<(), Fault> {
    let (id, upload) = client.pick(client.view.multiparts.clone())?;
    let number = client.pick(1..=PARTS_MAX)?;
    put_part(&mut client, &upload.name, id, number).await
}

async fn put_part(
    client: &mut Client,
    name: &ObjectName,
    id: u64,
    number: u32,
) -> Result<(), Fault> {
    let (actor, bytes) = (client.actor(&name.bucket, Access::Write)?, client.content());
    let staged = client.stage_for(&name.bucket, bytes).await?;
    let (root, size, upload) = (staged.root(), staged.size(), staged.owner());
    let modified = WallTime::default();
    let part = Part { number, root, size, upload, md5: [0; 16], checksum: None, modified };
    client
        .commit(actor, Op::S3(S3Op::PutPart { name: name.clone(), id, part }), Some(staged))
        .await?;
    client.expect(Property::Named, &format!("multipart upload {id} has part {root}"), |view| {
        view.multiparts.get(&id).is_some_and(|it| it.parts.iter().any(|part| part.upload == upload))
    });
    Ok(())
}

pub(super) async fn complete_multipart(mut client: Client) -> Result<(), Fault> {
    let mut uploads = client.view.multiparts.clone();
    uploads.retain(|_, upload| !upload.parts.is_empty());
    let (id, upload) = client.pick(uploads)?;
    let is_sealed = upload.object.attributes.sealed_key().is_some();
    let (staged, manifest) =
        Box::pin(s3::assemble(client.node.objects(), &upload.parts, is_sealed)).await?;
    let contents = upload.parts.iter().map(|part| client.ledger.content(&part.root));
    if let Some(contents) = contents.collect::<Option<Vec<_>>>() {
        client.ledger.record_content(staged.root(), contents.concat().into());
    }
    let parts = u32::try_from(upload.parts.len()).unwrap_or(PARTS_MAX);
    let mut object = upload.object;
    object.attributes.assembly = Some(Assembly { upload_id: id, parts, manifest });
    let content = (staged.root(), staged.size(), staged.owner());
    let put = put_of(upload.name, content, object, Origin::Multipart(id));
    commit_put(&mut client, put, Some(staged)).await
}

pub(super) async fn abort_multipart(mut client: Client) -> Result<(), Fault> {
    let (id, upload) = client.pick(client.view.multiparts.clone())?;
    let op = Op::S3(S3Op::AbortMultipart { name: upload.name.clone(), id });
    client.send(&upload.name.bucket, Access::Write, op).await
}
