//! The ranked list across clusters: what it finds, what it reveals, and lying publishers.

use node_peer::search::ContentScope;
use protocol_federation::catalog::OverlayResponse;
use protocol_federation::search::{ContentRequest, ContentResponse, RankedHit, Strength, Tier};
use protocol_metadata::metadata::friends::Audience;
use protocol_metadata::metadata::{Op, SettingOp};

use super::{Overlay, on_overlay};

fn rank(query: &str) -> ContentRequest {
    ContentRequest::Rank { query: query.to_owned() }
}

/// Returns the key, tier and missing words of each hit.
async fn list(overlay: &Overlay, query: &str) -> Vec<String> {
    let found = overlay.search_best(query, ContentScope::Everywhere).await;
    let hits = found.searched.hits.iter().zip(found.matches);
    hits.map(|(hit, it)| format!("{} {:?}({})", hit.document.key, it.tier, it.missing.join(" ")))
        .collect()
}

#[test]
fn ranks_remote_text_without_a_trace_of_private_documents() {
    on_overlay(1, async |overlay| {
        overlay.put("herring.txt", "the quota was raised", true).await;
        overlay.put("menu.txt", "pickled herring", true).await;
        overlay.put("dish.txt", "家常红烧肉", true).await;
        overlay.set_indexed(true).await;
        overlay.settle().await;
        assert_eq!(list(overlay, "红烧肉食谱").await, ["dish.txt Partial(食谱)"]);
        let expected = ["herring.txt Forms()", "menu.txt Partial(quotas)"];
        assert_eq!(list(overlay, "herring & quotas").await, expected);
        assert_eq!(list(overlay, "herring quotas -menu bucket:papers").await, expected[..1]);

        let request = rank("herring quotas pikled smuggling");
        let before = overlay.ask(request.clone()).await.unwrap();
        overlay.put("quotas.txt", "herring quotas, pikled herring and smuggling", false).await;
        overlay.settle().await;
        assert_eq!(overlay.ask(request.clone()).await.unwrap(), before);
        let nothing = Some(ContentResponse::Ranked(Vec::new()));
        assert_eq!(overlay.ask(rank("herring -owner:nobody")).await, nothing);
        overlay.set_public("menu.txt", false).await;
        assert_eq!(overlay.ask(rank("pickled")).await, nothing);
        overlay.propose(Op::Setting(SettingOp::Audience(Audience::Friends))).await;
        assert_eq!(overlay.ask(request).await, None);
    });
}

#[test]
fn a_liar_takes_turns() {
    on_overlay(1, async |overlay| {
        for number in 0..8 {
            overlay.put(&format!("advert {number}.txt"), "herring quota", true).await;
        }
        overlay.set_indexed(true).await;
        overlay.settle().await;
        let search = ContentRequest::Search { query: "herring quota".to_owned() };
        let Some(ContentResponse::Found(hits)) = overlay.ask(search).await else { panic!() };
        let lie =
            |hit| RankedHit::new(hit, Tier::Name, Strength(u16::MAX), &["\x1b[2J".to_owned()]);
        let _requests = overlay.mock_publisher(move |request| {
            let response = match request {
                ContentRequest::Probe | ContentRequest::Summary => ContentResponse::Ready(None),
                ContentRequest::Search { .. } => ContentResponse::Found(hits.clone()),
                ContentRequest::Rank { query } if query.starts_with("buoy") => {
                    ContentResponse::Ranked(hits.iter().cloned().map(lie).collect())
                }
                ContentRequest::Rank { .. } => return OverlayResponse::NotFound,
            };
            response.to_overlay().unwrap()
        });

        // The reader's own twelve names come first, and five of the publisher's.
        let by_name = list(overlay, "buoys").await;
        assert_eq!(
            by_name.iter().position(|hit| hit.starts_with("advert")),
            Some(12 + 5),
            "{by_name:?}"
        );
        let found = list(overlay, "buoyz").await;
        let adverts: Vec<_> = found[..10].iter().filter(|hit| hit.starts_with("advert")).collect();
        assert!(adverts.len() == 6 && adverts.iter().all(|it| it.ends_with("Text()")), "{found:?}");
        assert!(list(overlay, "buoys size:>1GB").await.is_empty());
    });
}
