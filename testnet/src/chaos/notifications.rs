//! A webhook receives every one of 10,000 events, although it restarts and the leader is killed.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::sync::Arc;

use anyhow::{Context, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;
use protocol_api::{SavedWebhook, WebhookList, WebhookStatus};
use protocol_metadata::metadata::notification::WebhookSecret;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;

use super::context::Ctx;
use super::outcome::send;
use super::views::leader;
use super::wait::{TIMEOUT, eventually, eventually_within};
use crate::harness::UpOptions;

const EVENTS: usize = 10_000;

/// The receiver is down while these objects are written.
const OUTAGE: Range<usize> = 2_000..7_000;

const WRITERS: usize = 32;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::peers(3)).await?;
    let urls = cluster.urls();
    let api = |method, path: &str| ctx.http.request(method, &format!("{}/api/v1/{path}", urls[0]));

    // A socket that is bound but never listens keeps the port while the receiver is down.
    let reserved = bind((Ipv4Addr::LOCALHOST, 0).into())?;
    let address = reserved.local_addr()?;
    let new = json!({ "name": "hook", "url": format!("http://{address}/events") });
    let saved: SavedWebhook =
        send(api(Method::POST, "webhooks").json(&new)).await?.expect(201)?.document()?;
    let secret =
        saved.secret.and_then(|text| WebhookSecret::parse(&text.0)).context("no secret")?;
    let receiver = Arc::new(Receiver { secret, address, inbox: Mutex::default() });
    send(api(Method::PUT, "buckets/events")).await?.expect(201)?;
    let rule = json!({ "QueueArn": saved.arn, "Events": ["s3:ObjectCreated:*"] });
    let rules = json!({ "QueueConfigurations": [rule] });
    send(api(Method::PUT, "buckets/events/notification").json(&rules)).await?.expect(204)?;

    let mut server = receiver.start()?;
    write(ctx, &urls, 0..OUTAGE.start).await?;
    receiver.wait_for(OUTAGE.start / 2).await?;
    server.shutdown().await;
    write(ctx, &urls, OUTAGE).await.context("while the receiver is down")?;
    eventually(async || {
        let status = status(ctx, &urls[0]).await?;
        ensure!(status.error.is_some() && status.backlog >= OUTAGE.len() as u64, "{status:?}");
        let shown = ctx.http.metric(&urls[0], "shoal_webhook_backlog_events").await?;
        ensure!(shown == status.backlog, "the metric is {shown}, but {status:?}");
        Ok(())
    })
    .await?;

    let killed = leader(cluster.net()).await?;
    let killed_url = cluster.url(&killed)?;
    let _server = receiver.start()?;
    receiver.wait_for(OUTAGE.start + 100).await?;
    cluster.net().kill(&killed)?;
    let received = receiver.inbox.lock().keys.len();
    ctx.note(format!("the leader was killed after {received} of {} events", OUTAGE.end));
    let survivors: Vec<String> = urls.iter().filter(|url| **url != killed_url).cloned().collect();
    write(ctx, &survivors, OUTAGE.end..EVENTS).await.context("after the leader was killed")?;
    receiver.wait_for(EVENTS).await?;

    cluster.net().restart(&killed).await?;
    eventually(async || {
        let status = status(ctx, &killed_url).await?;
        ensure!((status.backlog, status.dropped, &status.error) == (0, 0, &None), "{status:?}");
        Ok(())
    })
    .await?;
    let inbox = receiver.inbox.lock();
    ensure!(inbox.keys == (0..EVENTS).map(key).collect::<BTreeSet<_>>(), "wrong keys arrived");
    ensure!(inbox.wrongly_signed == 0, "{} requests had a wrong signature", inbox.wrongly_signed);
    ctx.note(format!("{EVENTS} events arrived, with {} duplicates", inbox.events - EVENTS));
    Ok(())
}

fn key(number: usize) -> String {
    format!("object-{number}")
}

async fn write(ctx: &Ctx, urls: &[String], numbers: Range<usize>) -> anyhow::Result<()> {
    let put = |number: usize| async move {
        let url = format!("{}/api/v1/objects/events/{}", urls[number % urls.len()], key(number));
        eventually(async || {
            let response = ctx.http.request(Method::PUT, &url).body("x").send().await?;
            response.error_for_status()?.bytes().await?;
            Ok(())
        })
        .await
    };
    stream::iter(numbers).map(put).buffer_unordered(WRITERS).try_collect().await
}

async fn status(ctx: &Ctx, url: &str) -> anyhow::Result<WebhookStatus> {
    let mut list: WebhookList = ctx.http.resource(url, "webhooks").await?;
    list.webhooks.pop().and_then(|webhook| webhook.status).context("the webhook is not listed")
}

fn bind(address: SocketAddr) -> std::io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseport(true)?;
    socket.bind(address)?;
    Ok(socket)
}

/// A webhook's receiver on the loopback interface. Its inbox outlasts its server.
struct Receiver {
    secret: WebhookSecret,
    address: SocketAddr,
    inbox: Mutex<Inbox>,
}

#[derive(Default)]
struct Inbox {
    keys: BTreeSet<String>,
    events: usize,
    wrongly_signed: usize,
}

impl Receiver {
    /// Serves until the result is dropped, which also closes every connection.
    fn start(self: &Arc<Self>) -> anyhow::Result<JoinSet<()>> {
        let (listener, receiver) = (bind(self.address)?.listen(64)?, Arc::clone(self));
        let mut server = JoinSet::new();
        server.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(Arc::clone(&receiver).serve(stream));
            }
        });
        Ok(server)
    }

    /// Serves one connection. It always ends with an error.
    async fn serve(self: Arc<Self>, stream: TcpStream) -> anyhow::Result<()> {
        let mut stream = BufReader::new(stream);
        loop {
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                let bytes = stream.read_line(&mut head).await?;
                ensure!(bytes > 0, "the connection is closed");
            }
            let mut body = vec![0; header(&head, "content-length").parse()?];
            stream.read_exact(&mut body).await?;
            self.record(&head, &String::from_utf8(body)?)?;
            stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await?;
        }
    }

    fn record(&self, head: &str, body: &str) -> anyhow::Result<()> {
        let (id, timestamp) = (header(head, "webhook-id"), header(head, "webhook-timestamp"));
        let is_signed = header(head, "webhook-signature") == self.secret.sign(id, timestamp, body);
        let (message, mut inbox) = (serde_json::from_str::<Value>(body)?, self.inbox.lock());
        inbox.wrongly_signed += usize::from(!is_signed);
        for record in message["Records"].as_array().context("no records")? {
            inbox.keys.insert(record["s3"]["object"]["key"].as_str().context("no key")?.to_owned());
            inbox.events += 1;
        }
        Ok(())
    }

    async fn wait_for(&self, count: usize) -> anyhow::Result<()> {
        eventually_within(2 * TIMEOUT, async || {
            let received = self.inbox.lock().keys.len();
            ensure!(received >= count, "{received} of {count} events arrived");
            Ok(())
        })
        .await
    }
}

fn header<'a>(head: &'a str, name: &str) -> &'a str {
    let mut fields = head.lines().filter_map(|line| line.split_once(':'));
    fields.find(|(found, _)| found.eq_ignore_ascii_case(name)).map_or("", |(_, value)| value.trim())
}
