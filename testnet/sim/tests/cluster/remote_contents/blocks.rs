//! Which blocks of another cluster are fetched, and which are reused.

use bytes::Bytes;
use node_peer::Root;
use node_peer::objects::UploadOptions;
use node_runtime::env::{Env as _, GuestProtocol, Net as _};
use protocol_base::dag::ByteRange;
use protocol_base::{Cid, Kind};
use protocol_federation::catalog::parts::Part;
use protocol_federation::catalog::{OverlayRequest, OverlayResponse};
use testnet_sim::CrashKind;
use testnet_sim::scenario::requests::actor;

use super::super::helpers::{put_object, read};
use super::{Overlay, object_name, on_overlay};

const LEAF_BYTES: usize = 1 << 20;

impl Overlay {
    /// Publishes a full leaf followed by `tail`. Returns the root's CID and its block.
    async fn publish(&self, tail: &str) -> (Cid, Bytes) {
        let node = self.publishers[0].node().unwrap();
        let bytes = Bytes::from("x".repeat(LEAF_BYTES) + tail);
        let root = put_object(&node, object_name(tail), bytes, true).await;
        self.settle().await;
        (root, node.block(Root::Bare(root)).await.unwrap())
    }

    async fn download(&self, root: Cid) -> Result<usize, Kind> {
        let bytes =
            read(&self.reader.node().unwrap(), Root::Bare(root), ByteRange::default()).await;
        bytes.map(|bytes| bytes.len()).map_err(|fault| fault.kind)
    }

    async fn import(&self, root: Cid, basis: Option<Cid>) -> Result<(), Kind> {
        let node = self.reader.node().unwrap();
        let (upload, _) = node.begin_upload(actor()).await.unwrap();
        let import = node.import_over(basis, actor(), root, upload, UploadOptions::default());
        import.await.map(drop).map_err(|fault| fault.kind)
    }

    /// Replaces the publisher with a peer that has only these blocks.
    fn serve_only(&self, blocks: Vec<Bytes>) {
        self.publishers[0].crash(CrashKind::Process);
        let env = self.publishers[0].machine.boot();
        let mut guests = env.net().take_guests(GuestProtocol::Overlay).unwrap();
        env.spawn("mock", async move {
            while let Some(guest) = guests.recv().await {
                let mut response = OverlayResponse::NotFound;
                if let Ok(OverlayRequest::Parts(request)) = OverlayRequest::decode(&guest.payload) {
                    let mut parts = Vec::new();
                    for wanted in &request.blocks {
                        let block = blocks.iter().find(|it| wanted.cid().matches(it));
                        parts.push(
                            block.map_or(Part::NotFound, |block| request.slice(&parts, block)),
                        );
                    }
                    response = OverlayResponse::Parts(parts);
                }
                drop(guest.reply.send(response.encode().unwrap()));
            }
        });
    }
}

#[test]
fn an_import_reuses_its_basis_and_no_other_local_or_cached_block() {
    on_overlay(1, async |overlay| {
        let (old, _) = overlay.publish("old").await;
        let (new, root_block) = overlay.publish("new").await;
        assert_eq!(overlay.import(old, None).await, Ok(()));
        overlay.serve_only(vec![root_block, "new".into()]);
        assert_eq!(overlay.import(new, None).await, Err(Kind::NotFound));
        assert_eq!(overlay.import(new, Some(old)).await, Ok(()));
        assert_eq!(overlay.import(old, Some(old)).await, Ok(()));
    });
}

#[test]
fn a_download_reuses_cached_blocks_while_its_root_is_public() {
    on_overlay(1, async |overlay| {
        let (root, root_block) = overlay.publish("a").await;
        assert_eq!(overlay.download(root).await, Ok(LEAF_BYTES + 1));
        overlay.set_public("a", false).await;
        assert_eq!(overlay.download(root).await, Err(Kind::NotFound));
        overlay.set_public("a", true).await;
        overlay.settle().await;
        overlay.serve_only(vec![root_block]);
        assert_eq!(overlay.download(root).await, Ok(LEAF_BYTES + 1));
    });
}
