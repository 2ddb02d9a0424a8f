//! Configures and launches nodes. The first node of a cluster founds it, and the others join with
//! tickets.

use std::cell::RefCell;

use anyhow::{Context, bail};
use protocol_api::{CreateInvite, Invited};

use super::super::cables::{Cables, HTTP_PORT, PEER_PORT};
use super::super::daemon;
use super::super::ports::Ports;
use super::super::state::{ClusterState, NodeState};
use super::super::{tls, tokens};
use super::{NODES_MAX, Testnet, UpOptions, s3};

impl Testnet {
    pub(super) async fn start_all(&mut self, options: &UpOptions) -> anyhow::Result<()> {
        if !(1..=26).contains(&options.clusters) {
            bail!("a network must have 1 to 26 clusters, not {}", options.clusters);
        }
        let mut ports = Ports::new(options.base_port);
        let mut overlay: Option<String> = None;
        for (number, name) in ('a'..='z').take(options.clusters).enumerate() {
            let count = options.nodes.get(number).or(options.nodes.last()).copied().unwrap_or(1);
            if count == 0 || count > NODES_MAX {
                bail!("a cluster must have 1 to {NODES_MAX} nodes, not {count}");
            }
            let mut cluster = ClusterState {
                name: name.to_string(),
                id: String::new(),
                admin_token: None,
                access_key: None,
                secret_key: None,
                replicas: options.replicas,
                zones: options.zones,
                nodes: Vec::new(),
            };
            for index in 0..count {
                let node =
                    self.plan(&cluster, index, overlay.as_deref(), &mut ports, &options.flags)?;
                cluster.nodes.push(node);
            }
            if !options.is_unlinked {
                overlay = overlay.or_else(|| cluster.nodes.first()?.addrs.first().cloned());
            }
            self.state.clusters.push(cluster);
        }
        // Last, so that the other ports keep their offsets from the base port.
        for node in self.state.clusters.iter_mut().flat_map(|cluster| &mut cluster.nodes) {
            s3::assign_port(node, &mut ports)?;
        }
        drop(ports);
        for number in 0..self.state.clusters.len() {
            self.start_cluster(number, options).await?;
        }
        Ok(())
    }

    async fn start_cluster(&mut self, number: usize, options: &UpOptions) -> anyhow::Result<()> {
        let nodes = self.state.clusters.get(number).map(|cluster| &cluster.nodes);
        let names: Vec<String> =
            nodes.into_iter().flatten().map(|node| node.name.clone()).collect();
        let Some((founder, others)) = names.split_first() else { return Ok(()) };
        self.launch(founder).await?;
        self.state.save(&self.dir)?;
        self.register(founder).await?;
        self.prepare_cluster(founder, options).await?;
        for name in others {
            self.launch(name).await?;
            self.state.save(&self.dir)?;
            if options.chain {
                // The next node gets its ticket from this one.
                self.register(name).await?;
            }
        }
        for name in others {
            self.register(name).await?;
        }
        self.state.save(&self.dir)
    }

    /// Replaces the founder's token, which would end with its machine, and chooses the audience.
    async fn prepare_cluster(&mut self, founder: &str, options: &UpOptions) -> anyhow::Result<()> {
        let node = self.state.node(founder)?;
        if !options.has_no_audience {
            let url = format!("{}/api/v1/cluster/options", node.http);
            let request = self.client.patch(&url).header("content-type", "application/json");
            let request = tokens::authorised(request.body(r#"{"audience":"everyone"}"#), &url);
            request.send().await?.error_for_status()?;
        }
        let body = serde_json::json!({ "label": "testnet" });
        let created: protocol_api::Secret = s3::post(&self.client, node, "tokens", &body).await?;
        let cluster = self.state.cluster_of_mut(founder)?;
        cluster.admin_token = Some(created.token);
        tokens::remember(cluster);
        Ok(())
    }

    /// Chooses the ports, paths and flags of a new node, without starting it.
    pub(super) fn plan(
        &mut self,
        cluster: &ClusterState,
        index: usize,
        bootstrap: Option<&str>,
        ports: &mut Ports,
        flags: &[String],
    ) -> anyhow::Result<NodeState> {
        let name = format!("{}{index}", cluster.name);
        let cable = self.cables.as_mut().map(Cables::add_node).transpose()?;
        let (host, peer, http) = match cable {
            Some(cable) => {
                (cable.peer_address(), PEER_PORT, format!("{}:{HTTP_PORT}", cable.client_address()))
            }
            None => {
                let http = format!("127.0.0.1:{}", ports.take()?);
                ("127.0.0.1".to_owned(), ports.take()?, http)
            }
        };
        let zone = match cluster.zones {
            0 | 1 => String::new(),
            zones => format!("z{}", index % usize::from(zones)),
        };
        let data_dir = self.dir.join(&name);
        let listen = [format!("/ip4/{host}/tcp/{peer}"), format!("/ip4/{host}/udp/{peer}/quic-v1")];
        let mut all = vec![
            "--data-dir".to_owned(),
            data_dir.to_string_lossy().into_owned(),
            "--cluster".to_owned(),
            cluster.name.clone(),
            "--name".to_owned(),
            name.clone(),
            "--http".to_owned(),
            http.clone(),
            "--replicas".to_owned(),
            cluster.replicas.to_string(),
            "--mdns".to_owned(),
            "false".to_owned(),
        ];
        if !zone.is_empty() {
            all.extend(["--zone".to_owned(), zone.clone()]);
        }
        for address in &listen {
            all.extend(["--listen".to_owned(), address.clone()]);
        }
        if let Some(address) = bootstrap {
            all.extend(["--bootstrap".to_owned(), address.to_owned()]);
        }
        let scheme = if self.ca_cert().is_some() {
            all.extend(tls::flags(&self.dir));
            "https"
        } else {
            "http"
        };
        all.extend(flags.iter().cloned());
        let [tcp, _] = listen;
        Ok(NodeState {
            log: self.dir.join(format!("{name}.log")),
            name,
            pid: 0,
            peer_id: String::new(),
            http: format!("{scheme}://{http}"),
            s3: None,
            addrs: vec![tcp],
            data_dir,
            zone,
            cable,
            flags: all,
            former_ids: Vec::new(),
        })
    }

    /// Starts a node's daemon. A new node joins its cluster, or founds it if no other node is
    /// running.
    pub(super) async fn launch(&mut self, name: &str) -> anyhow::Result<()> {
        let node = self.state.node(name)?;
        let mut flags = node.flags.clone();
        if !node.data_dir.join("key").exists()
            && let Some(ticket) = self.invite(name).await?
        {
            flags.extend(["--join".to_owned(), ticket]);
        }
        let is_new = !node.data_dir.join("key").exists();
        let pid = daemon::start(node, &flags)?;
        let node = self.state.node_mut(name)?;
        node.pid = pid;
        if is_new && !node.peer_id.is_empty() {
            // The node was wiped, so it is a new peer with the same name as the offline one.
            node.former_ids.push(std::mem::take(&mut node.peer_id));
        }
        Ok(())
    }

    /// Gets a join ticket from the cluster's last running node. Returns `None` if none is running.
    async fn invite(&self, name: &str) -> anyhow::Result<Option<String>> {
        let cluster = self.state.cluster_of(name)?;
        let others = cluster.nodes.iter().rev().filter(|node| node.name != name);
        let Some(host) =
            others.filter(|node| daemon::is_running(node)).find(|node| !node.peer_id.is_empty())
        else {
            return Ok(None);
        };
        let url = format!("{}/api/v1/cluster/invites", host.http);
        let answered = RefCell::new(None);
        // A node that has just founded its cluster may not know its own addresses yet.
        daemon::wait_until(host, "invite", || async {
            let request = tokens::authorised(self.client.post(&url), &url);
            let response = request.json(&CreateInvite::default()).send().await;
            let is_too_early =
                matches!(&response, Ok(response) if response.status().as_u16() == 503);
            answered.replace(Some(response));
            !is_too_early
        })
        .await?;
        let response = answered.take().context("no node was available for the request")??;
        let response = response
            .error_for_status()
            .with_context(|| format!("{} did not issue a join ticket", host.name))?;
        let invited: Invited = serde_json::from_str(&response.text().await?)?;
        Ok(Some(invited.ticket))
    }

    /// Waits until a node is ready, then records its peer ID and cluster ID.
    pub(super) async fn register(&mut self, name: &str) -> anyhow::Result<()> {
        let node = self.state.node(name)?;
        let cluster = self.state.cluster_of(name)?;
        let running = cluster.nodes.iter().filter(|node| daemon::is_running(node)).count();
        // No node becomes ready without a quorum, and the caller may be about to start the others.
        if 2 * running > cluster.nodes.len() || node.peer_id.is_empty() {
            daemon::wait_until_ready(&self.client, node).await?;
        } else {
            daemon::wait_until_serving(&self.client, node).await?;
        }
        self.load_token(name)?;
        let node = self.state.node(name)?;
        let cluster = self.cluster_at(node).await?;
        let own = cluster
            .peers
            .iter()
            .find(|peer| peer.name == name && !node.former_ids.contains(&peer.peer_id))
            .with_context(|| format!("node {name} is missing from its own cluster status"))?;
        let (peer_id, id) = (own.peer_id.clone(), cluster.id.clone());
        let node = self.state.node_mut(name)?;
        let address = node.addrs.first().cloned().unwrap_or_default();
        let bare = address.split("/p2p/").next().unwrap_or_default();
        node.addrs = vec![format!("{bare}/p2p/{peer_id}")];
        node.peer_id = peer_id;
        self.state.cluster_of_mut(name)?.id = id;
        Ok(())
    }

    /// Records the founder's admin token, unless the cluster has one.
    fn load_token(&mut self, name: &str) -> anyhow::Result<()> {
        let node = self.state.node(name)?;
        let found = std::fs::read_to_string(node.data_dir.join("admin-token")).ok();
        let cluster = self.state.cluster_of_mut(name)?;
        cluster.admin_token = cluster.admin_token.take().or(found.map(|it| it.trim().to_owned()));
        tokens::remember(cluster);
        Ok(())
    }
}
