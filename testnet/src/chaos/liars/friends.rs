//! Forged invitations and rosters, from strangers, a friend's removed member and a removed friend.

use anyhow::ensure;
use protocol_base::invite::Ticket;
use protocol_federation::catalog::{OverlayRequest, OverlayResponse};

use crate::chaos::context::TestCluster;
use crate::chaos::outsider::Outsider;

pub(super) async fn run(cluster: &TestCluster) -> anyhow::Result<()> {
    let (url, address) = (cluster.url("b0")?, cluster.address("b0")?);
    let invited = cluster.shoal(&url, &["friend", "invite", "--as", "mock"]).await?;
    let secret = Ticket::from_friend_text(&invited.out)?.secret;
    let joining = cluster.shoal(&url, &["cluster", "invite"]).await?;
    let join_secret = Ticket::from_text(&joining.out)?.secret;
    let member = &Outsider::connected_to(&address).await?;
    let leaver = &Outsider::connected_to(&address).await?;
    let both = Outsider::greeting(1, 1, &[member, leaver])?;
    let alone = Outsider::greeting(1, 2, &[member])?;
    let takeover = Outsider::greeting(1, 3, &[leaver])?;
    let other = Outsider::greeting(2, 3, &[member])?;
    let mut forged = other.clone();
    forged.key = both.key;
    let check = async |what: &str, sender: &Outsider, request: OverlayRequest, expected: bool| {
        let response = sender.response_to(&address, &request).await?;
        ensure!(
            matches!(response, OverlayResponse::Greeted(_)) == expected,
            "{what}: {response:?}"
        );
        anyhow::Ok(())
    };
    for (what, sender, secret, greeting, is_accepted) in [
        ("a stranger's greeting", member, None, &both, false),
        ("a guessed secret", member, Some([0; 32]), &both, false),
        ("a join ticket", member, Some(join_secret), &both, false),
        ("another cluster's key", member, Some(secret), &forged, false),
        ("a replayed roster", leaver, Some(secret), &alone, false),
        ("the invitation", member, Some(secret), &both, true),
        ("a retry", member, Some(secret), &both, true),
        ("a second cluster", member, Some(secret), &other, false),
        ("a second member", leaver, None, &both, true),
        ("a forged roster", member, None, &forged, false),
        ("a member's removal", member, None, &alone, true),
        ("an older roster", member, None, &both, false),
        ("the removed member's retry", leaver, Some(secret), &takeover, false),
        ("the removed member's roster", leaver, None, &takeover, false),
        ("the remaining member", member, None, &alone, true),
    ] {
        let greeting = greeting.clone();
        let request = match secret {
            Some(secret) => OverlayRequest::Befriend { secret, greeting },
            None => OverlayRequest::Greet(greeting),
        };
        check(what, sender, request, is_accepted).await?;
    }
    cluster.shoal(&url, &["friend", "rm", "mock"]).await?;
    check("a removed friend", member, OverlayRequest::Greet(alone.clone()), false).await?;
    check("its ticket", member, OverlayRequest::Befriend { secret, greeting: alone }, false).await
}
