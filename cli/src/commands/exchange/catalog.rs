//! `shoal catalog`: lists known clusters and the state of their cached catalogs.

use cli_base::failure::Failure;
use cli_base::output;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{Clusters, FriendInfo, KnownCluster, SearchState};

use crate::args::CatalogCommand;
use crate::common::friends;

/// Shows the clusters that the first responding peer knows.
pub(crate) async fn run(
    endpoints: &Endpoints,
    subcommand: &CatalogCommand,
    json: bool,
) -> Result<(), Failure> {
    let CatalogCommand::Clusters = subcommand;
    let request = ApiRequest::get("catalog/clusters", "list known clusters");
    let found: Clusters = request.send(endpoints).await?;
    if json {
        return output::json(&found);
    }
    if output::is_terminal() {
        // The list is of use without the names of friends.
        let friends = friends::fetch(endpoints).await.map(|list| list.friends);
        return show(&found, &friends.unwrap_or_default());
    }
    lines(&found).iter().try_for_each(|line| output::line(&output::plain(line)))
}

fn show(found: &Clusters, friends: &[FriendInfo]) -> Result<(), Failure> {
    let own = &found.own;
    let id = if output::shows_ids() { format!(" ({})", own.id) } else { String::new() };
    let note = if own.told { "" } else { " (no catalog is announced until you publish)" };
    output::fields(&[
        ("This cluster", format!("{}{id}", own.name)),
        ("Public objects", format!("{}{note}", own.entries)),
    ])?;
    output::line("")?;
    if found.clusters.is_empty() {
        return output::line("No other clusters have been discovered.");
    }
    let rows = found.clusters.iter().map(|cluster| {
        let [name, id, _, entries, held, age, state] = cells(cluster);
        // Commands need the id of a cluster that is not a friend.
        let (name, id) = match friends.iter().find(|friend| friend.id == id) {
            Some(friend) if output::shows_ids() => (friend.name.clone(), id),
            Some(friend) => (friend.name.clone(), "(friend)".to_owned()),
            None => (name, id),
        };
        let files = if held == entries { entries } else { format!("{held} of {entries}") };
        let is_old = !cluster.reachable && cluster.age_ms.is_some();
        [name, id, files, if is_old { format!("{state}, {age} old") } else { state }]
    });
    output::table(["CLUSTER", "ID", "FILES", "STATE"], &rows.collect::<Vec<_>>())
}

/// Returns the piped format, which scripts rely on.
fn lines(found: &Clusters) -> Vec<String> {
    let own = &found.own;
    let published = match (own.told, own.entries) {
        (false, _) => "0 public objects (no catalog is announced until you publish)".to_owned(),
        (true, 1) => "1 public object".to_owned(),
        (true, entries) => format!("{entries} public objects"),
    };
    let mut lines = vec![format!("this cluster: {}  {}  {published}", own.name, own.id)];
    if found.clusters.is_empty() {
        lines.push("no other clusters have been discovered".to_owned());
        return lines;
    }
    lines.push(row(
        ["CLUSTER", "ID", "PEERS", "ENTRIES", "HERE", "AGE", "STATE"].map(str::to_owned)
    ));
    lines.extend(found.clusters.iter().map(|cluster| row(cells(cluster))));
    lines
}

fn row([name, id, peers, entries, held, age, state]: [String; 7]) -> String {
    format!("{name:<16}  {id:<32}  {peers:>5}  {entries:>9}  {held:>9}  {age:>7}  {state}")
}

fn cells(cluster: &KnownCluster) -> [String; 7] {
    let age = cluster.age_ms.map_or_else(|| "-".to_owned(), |age| format!("{} s", age / 1000));
    let state = match cluster.state {
        SearchState::Searched => "cached",
        SearchState::Building => "syncing",
        SearchState::Unreachable => "unreachable",
        SearchState::TooLarge => "too large to cache",
        SearchState::Asked | SearchState::Unanswered | SearchState::PassedOver => {
            "searched remotely"
        }
        SearchState::CutOff => "blocked: invalid data",
    };
    [
        cluster.name.clone(),
        cluster.id.clone(),
        cluster.peers.to_string(),
        cluster.entries.to_string(),
        cluster.held.to_string(),
        age,
        state.to_owned(),
    ]
}

#[cfg(test)]
mod tests {
    use protocol_api::{Clusters, KnownCluster, OwnCatalog, SearchState};

    use super::lines;

    #[test]
    fn lists_this_cluster_and_one_line_per_remote_cluster() {
        let own =
            OwnCatalog { id: "aa".to_owned(), name: "home".to_owned(), entries: 0, told: false };
        let mut found = Clusters { own, clusters: Vec::new() };
        let shown = lines(&found).join("\n");
        assert!(
            shown.contains("no catalog is announced") && shown.contains("no other cluster"),
            "{shown}"
        );
        found.clusters.push(KnownCluster {
            id: "bb".to_owned(),
            name: "reef".to_owned(),
            peers: 5,
            entries: 300,
            held: 299,
            age_ms: Some(7_900),
            reachable: false,
            state: SearchState::Unreachable,
            contacts: Vec::new(),
        });
        let shown = lines(&found);
        assert_eq!(shown.len(), 3);
        for part in ["reef", "bb", "5", "300", "299", "7 s", "unreachable"] {
            assert!(shown[2].contains(part), "{part} is not in {}", shown[2]);
        }
    }
}
