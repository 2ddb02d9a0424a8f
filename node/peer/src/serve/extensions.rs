//! Serves each kind of [`Extension`].

use std::future::ready;

use node_runtime::env::Env;
use node_services::calls::{
    CopyCatalog, ExchangeTexts, GetConversionSpace, GetExtent, GetOfflinePeer, GetStats,
    ResetDiskErrors, TestAlert,
};
use protocol_base::wire::{Extension, ExtensionRequest, Reply};
use protocol_base::{Fault, Kind};

use super::{Joined, PeerHandler};
use crate::federation::serve_member;
use crate::follow::{GetFollowReports, GetFullFollowReports, GetImport};
use crate::objects::offline_storage_peer;

impl<E: Env> PeerHandler<E> {
    pub(super) async fn serve_extension(&self, request: ExtensionRequest) -> Result<Reply, Fault> {
        let store = &self.store;
        match request.kind {
            GetStats::KIND => request.answer(|GetStats| self.stats.serve()).await,
            TestAlert::KIND => request.answer(|TestAlert(id)| self.stats.test_alert(id)).await,
            ResetDiskErrors::KIND => {
                let reset = |ResetDiskErrors { path }| ready(store.reset_disk_errors(&path));
                request.answer(reset).await
            }
            GetConversionSpace::KIND => {
                let report = async { Ok(self.conversion_space.report(store).await) };
                request.answer(|GetConversionSpace| report).await
            }
            GetOfflinePeer::KIND => {
                let view = self.joined.get().map(|joined| joined.objects.peers.view());
                let offline = view.and_then(|view| offline_storage_peer(&view));
                request.answer(|GetOfflinePeer| ready(Ok(offline))).await
            }
            GetExtent::KIND => {
                request
                    .answer(|GetExtent(key)| async move { Ok(store.extent_of(key).await?) })
                    .await
            }
            ExchangeTexts::KIND => {
                let serve = |ExchangeTexts(call)| async { self.joined()?.texts.serve(call).await };
                request.answer(serve).await
            }
            GetFollowReports::KIND if request.argument.is_empty() => {
                let follows = &self.joined()?.follows;
                request.answer(|GetFollowReports| ready(follows.serve_reports())).await
            }
            GetFullFollowReports::KIND => {
                let follows = &self.joined()?.follows;
                request.answer(|GetFullFollowReports| ready(follows.serve_reports())).await
            }
            GetImport::KIND => {
                let follows = &self.joined()?.follows;
                request.answer(|GetImport(id)| ready(follows.serve_import(id))).await
            }
            CopyCatalog::KIND => {
                let Joined { federation, catalogs, .. } = self.joined()?;
                request
                    .answer(|CopyCatalog(wanted)| serve_member(federation, catalogs, wanted))
                    .await
            }
            kind => Err(Fault::new(
                Kind::Invalid,
                format!("this peer serves no request of kind {kind}"),
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Debug;

    use protocol_base::wire::{Call, Request};
    use protocol_base::{Cid, ClusterId, Codec};
    use protocol_blocks::repair::InventoryRequest;
    use protocol_blocks::work::Message;
    use protocol_federation::catalog::CopyRequest;
    use protocol_federation::text::TextCall;

    use super::*;

    fn check<C: Extension + Debug + PartialEq>(call: impl Fn() -> C, body: &[u8]) {
        assert!(InventoryRequest::decode(body).is_err() && Message::decode(body).is_err());
        let wire = Request::Inventory { body: body.to_vec().into() };
        assert_eq!(call().into_request().unwrap(), wire);
        let ExtensionRequest { kind, argument } = ExtensionRequest::of(&wire).unwrap();
        assert_eq!((kind, C::decode(argument)), (C::KIND, Ok(call())));
    }

    #[test]
    fn requests_keep_their_wire_form_and_collide_with_no_other_message() {
        let key = Cid::from_digest(Codec::Raw, [7; 32]);
        check(|| GetStats, &[1, 128]);
        check(|| GetConversionSpace, &[1, 129]);
        check(|| GetOfflinePeer, &[1, 130]);
        check(|| ExchangeTexts(TextCall::Tools), &[1, 131, 1, 1, 0]);
        check(|| GetFollowReports, &[1, 142]);
        check(|| GetFullFollowReports, &[1, 145]);
        check(|| ResetDiskErrors { path: "/a".into() }, &[1, 136, b'/', b'a']);
        check(|| GetImport(2), &[1, 142, 0, 0, 0, 0, 0, 0, 0, 2]);
        check(|| TestAlert(2), &[1, 135, 0, 0, 0, 0, 0, 0, 0, 2]);
        check(|| GetExtent(key), &[&[1, 134][..], &[7; 32], &[key.form_byte()]].concat());
        let wanted = CopyRequest {
            cluster: ClusterId::from_bytes([7; 16]),
            since: Default::default(),
            range: None,
            head: None,
        };
        let body = [&[1, 144], &wanted.encode().unwrap()[..]].concat();
        check(|| CopyCatalog(wanted.clone()), &body);
    }
}
