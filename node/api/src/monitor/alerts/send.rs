//! Delivers one message over HTTP or SMTP.
//!
//! The server's response could repeat a secret, so only an administrator's test shows it.

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;

use lettre::Address;
use lettre::address::Envelope;
use lettre::message::SinglePart;
use lettre::transport::smtp::Error as SmtpError;
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS};
use lettre::transport::smtp::client::{
    AsyncSmtpConnection, Certificate, CertificateStore, TlsParameters,
};
use lettre::transport::smtp::extension::ClientId;
use node_drivers::env::real::RealEnv;
use node_drivers::env::{check_webhook, http_client, https_client, root_cause};
use node_parsers::alert_url::{self, Destination, Encryption, Format, Mail};
use node_runtime::env::Env;
use protocol_api::alerts::{Message, NewAlertReceiver, Sent};
use protocol_metadata::metadata::alerts::Receiver;
use protocol_metadata::metadata::https::SecretBytes;
use reqwest::{Client, RequestBuilder};

/// How long a server has to accept a request, or a mail server to accept a login.
pub(super) const SEND_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a mail server has to confirm a message. It may deliver one that it has not confirmed yet,
/// so an earlier retry would send a second copy (RFC 5321, section 4.5.3.2.6).
pub(super) const CONFIRMATION_TIMEOUT: Duration = Duration::from_mins(10);

/// How long a step that a message can do without may delay it.
const OPTIONAL_STEP_TIMEOUT: Duration = Duration::from_secs(3);

/// Validates a receiver's settings, without contacting it.
pub(crate) fn new_receiver(new: NewAlertReceiver) -> Result<Receiver, String> {
    let NewAlertReceiver { url, format, ca_cert } = new;
    let Destination { format, encryption, label } = alert_url::parse(&url.0, format.as_deref())?;
    if ca_cert.is_some() && encryption == Encryption::None {
        return Err("a CA certificate needs a URL that uses TLS".into());
    }
    check_webhook(None, ca_cert.as_deref())?;
    if let Format::Email(mail) = &format {
        compose(mail, &Message::default())?;
    }
    Ok(Receiver {
        label,
        format: format.name().to_owned(),
        url: SecretBytes(url.0.into()),
        ca_cert,
    })
}

/// The result of one attempt.
pub(super) struct Attempt {
    pub(super) sent: Sent,
    /// What a mail server said when it refused, with the recipient.
    pub(super) responses: Vec<String>,
}

/// Makes one attempt. Mail gets `mail_timeout` for all its recipients.
pub(super) async fn send(
    env: &RealEnv,
    receiver: &Receiver,
    message: &Message,
    mail_timeout: Duration,
) -> Attempt {
    let mut responses = Vec::new();
    let delivery = Box::pin(deliver(env, receiver, message, mail_timeout, &mut responses));
    Attempt { sent: delivery.await.unwrap_or_else(Sent::Failed), responses }
}

async fn deliver(
    env: &RealEnv,
    receiver: &Receiver,
    message: &Message,
    mail_timeout: Duration,
    responses: &mut Vec<String>,
) -> Result<Sent, String> {
    let url = &*String::from_utf8_lossy(&receiver.url.0);
    let Destination { format, encryption, .. } = alert_url::parse(url, Some(&receiver.format))?;
    // Loading the system's roots reads files.
    let ca_cert = receiver.ca_cert.clone();
    if let Format::Email(mut mail) = format {
        if let Some(index) = message.recipient {
            mail.to = mail.to.into_iter().skip(index).take(1).collect();
        }
        let email = compose(&mail, message)?;
        let local = env.within(OPTIONAL_STEP_TIMEOUT, local_address(&mail)).await.flatten();
        let hello = greeting(&rustix::system::uname().nodename().to_string_lossy(), local);
        let server = env.compute(move || MailServer::new(mail, encryption, ca_cert, hello)).await;
        let server = server.map_err(|it| explain(&it))?;
        return send_mail(env, &server, &email, mail_timeout, responses).await;
    }
    let client = match encryption {
        Encryption::None => http_client()?,
        Encryption::StartTls | Encryption::Tls => {
            env.compute(move || https_client(ca_cert)).await?
        }
    };
    let response = env.within(SEND_TIMEOUT, request(&client, url, &format, message).send()).await;
    let status = response.ok_or_else(timed_out)?.map_err(root_cause)?.status();
    if status.is_success() {
        return Ok(Sent::Accepted);
    }
    Err(format!("the server responded with {status}; check the URL and the format"))
}

/// Gives each recipient an envelope of their own, because one refused address would end a shared one.
async fn send_mail(
    env: &RealEnv,
    server: &MailServer,
    email: &lettre::Message,
    timeout: Duration,
    responses: &mut Vec<String>,
) -> Result<Sent, String> {
    let (shared, bytes) = (email.envelope(), email.formatted());
    let deadline = env.now().after(timeout);
    let (mut failures, mut is_permanent) = (Vec::new(), true);
    for (index, recipient) in shared.to().iter().enumerate() {
        let envelope = Envelope::new(shared.from().cloned(), vec![recipient.clone()]);
        let envelope = envelope.map_err(|error| error.to_string())?;
        // Servers limit a client's connections, so the recipients take turns and share the time.
        let waiting = u32::try_from(shared.to().len() - index).unwrap_or(u32::MAX);
        let timeout = deadline.since(env.now()) / waiting.min(2);
        let outcome = env.within(timeout, Box::pin(server.send(env, &envelope, &bytes))).await;
        is_permanent &= matches!(&outcome, Some(Some(Err(error))) if error.is_permanent());
        match outcome.flatten() {
            Some(Ok(())) => {}
            Some(Err(error)) => {
                let response =
                    std::error::Error::source(&error).filter(|_| error.status().is_some());
                responses.extend(response.map(|text| format!("for {recipient} it said: {text}")));
                failures.push((index, explain(&error)));
            }
            None => failures.push((index, timed_out())),
        }
    }
    let (failed, all) = (failures.len(), shared.to().len());
    let (missed, reasons): (Vec<_>, Vec<_>) = failures.into_iter().unzip();
    Ok(match reasons.into_iter().next() {
        None => Sent::Accepted,
        Some(reason) if is_permanent => Sent::Refused(reason),
        Some(reason) if failed == all => Sent::Failed(reason),
        Some(reason) => {
            Sent::Partly(format!("{failed} of {all} recipients got nothing: {reason}"), missed)
        }
    })
}

fn timed_out() -> String {
    "the server did not respond in time".to_owned()
}

fn request(client: &Client, url: &str, format: &Format, message: &Message) -> RequestBuilder {
    match format {
        Format::Heartbeat => client.get(url),
        Format::Slack => client.post(url).json(&message.for_slack()),
        Format::Discord => {
            let request = client.post(url).json(&message.for_discord());
            // Without `wait`, Discord reports success even for a message that it does not save.
            if url.contains("wait=") { request } else { request.query(&[("wait", "true")]) }
        }
        Format::Text | Format::Email(_) => client
            .post(url)
            .header("content-type", "text/plain; charset=utf-8")
            .header("title", message.title_header())
            .body(message.body.clone()),
    }
}

fn compose(mail: &Mail, message: &Message) -> Result<lettre::Message, String> {
    let address = |text: &str| {
        text.parse::<Address>()
            .map_err(|_| "`to` and `from` must be e-mail addresses, such as ann@example.com")
    };
    let mut builder = lettre::Message::builder().from(address(&mail.from)?.into());
    for recipient in &mail.to {
        builder = builder.to(address(recipient)?.into());
    }
    let builder = builder
        .subject(&message.subject)
        .message_id(message.id.as_ref().map(|id| format!("<{id}@shoal.invalid>")));
    builder.singlepart(SinglePart::plain(message.body.clone())).map_err(|error| error.to_string())
}

struct MailServer {
    mail: Mail,
    encryption: Encryption,
    tls: Option<TlsParameters>,
    hello: ClientId,
}

impl MailServer {
    /// Blocks while it loads the system's roots.
    fn new(
        mail: Mail,
        encryption: Encryption,
        ca_cert: Option<String>,
        hello: ClientId,
    ) -> Result<Self, SmtpError> {
        let mut trust = TlsParameters::builder(mail.host.clone());
        if let Some(pem) = ca_cert {
            let roots = Certificate::from_pem(pem.trim_start_matches('\u{feff}').as_bytes())?;
            trust = trust.certificate_store(CertificateStore::None).add_root_certificate(roots);
        }
        let tls = (encryption != Encryption::None).then(|| trust.build()).transpose()?;
        Ok(Self { mail, encryption, tls, hello })
    }

    async fn log_in(&self) -> Result<AsyncSmtpConnection, SmtpError> {
        let Self { mail: Mail { host, port, login, .. }, encryption, tls, hello } = self;
        let tls_if = |kind| tls.clone().filter(|_| *encryption == kind);
        let (address, at_once) = ((host.as_str(), *port), tls_if(Encryption::Tls));
        let mut connection =
            AsyncSmtpConnection::connect_tokio1(address, None, hello, at_once, None).await?;
        if let Some(tls) = tls_if(Encryption::StartTls) {
            connection.starttls(tls, hello).await?;
        }
        if let Some((user, password)) = login.clone() {
            connection.auth(DEFAULT_MECHANISMS, &Credentials::new(user, password)).await?;
        }
        Ok(connection)
    }

    /// Returns `None` if the login times out.
    async fn send(
        &self,
        env: &RealEnv,
        envelope: &Envelope,
        bytes: &[u8],
    ) -> Option<Result<(), SmtpError>> {
        let connection = env.within(SEND_TIMEOUT, Box::pin(self.log_in())).await?;
        let send = async {
            let mut connection = connection?;
            connection.send(envelope, bytes).await?;
            // The server has the message, however the connection ends.
            env.within(OPTIONAL_STEP_TIMEOUT, connection.abort()).await;
            Ok(())
        };
        Some(send.await)
    }
}

/// Returns the address from which this machine reaches the server. Connecting over UDP sends nothing.
async fn local_address(mail: &Mail) -> Option<IpAddr> {
    tokio::net::lookup_host((&*mail.host, mail.port)).await.ok()?.find_map(|server| {
        let any = if server.is_ipv4() { IpAddr::from([0_u8; 4]) } else { IpAddr::from([0_u8; 16]) };
        let socket = UdpSocket::bind(SocketAddr::new(any, 0)).ok()?;
        socket.connect(server).ok()?;
        Some(socket.local_addr().ok()?.ip())
    })
}

/// Servers may require a fully qualified name or else an address (RFC 5321, section 4.1.4). Some
/// also refuse `localhost` and the loopback address.
fn greeting(host_name: &str, local: Option<IpAddr>) -> ClientId {
    let is_label = |label: &str| {
        !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
    };
    let is_valid = host_name.split('.').all(|label| is_label(label) && label != "localhost");
    let name = if is_valid { host_name } else { "shoal" };
    match local.filter(|ip| !ip.is_loopback()) {
        _ if name.contains('.') => ClientId::Domain(name.to_owned()),
        Some(IpAddr::V4(ip)) => ClientId::Ipv4(ip),
        Some(IpAddr::V6(ip)) => ClientId::Ipv6(ip),
        None => ClientId::Domain(format!("{name}.localdomain")),
    }
}

fn explain(error: &SmtpError) -> String {
    match error.status() {
        Some(code) if error.is_transient() => {
            format!("the mail server deferred the message with code {code}")
        }
        Some(code) if matches!(u16::from(code), 530 | 534 | 535 | 538) => {
            format!(
                "the mail server refused the login with code {code}; check the user and the password"
            )
        }
        Some(code) => format!("the mail server refused with code {code}"),
        None if error.is_response() => "the response is not SMTP; check the port".to_owned(),
        None if error.to_string().contains("InvalidContentType") => {
            "this port does not start with TLS; use smtp:// instead of smtps://".to_owned()
        }
        None => {
            std::error::Error::source(error).map_or_else(|| error.to_string(), ToString::to_string)
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_greeting_is_a_qualified_name_or_the_local_address() {
        for (host_name, local, expected) in [
            ("attic.example.net", "192.168.1.5", "attic.example.net"),
            ("attic", "192.168.1.5", "[192.168.1.5]"),
            ("attic", "2001:db8::5", "[IPv6:2001:db8::5]"),
            ("localhost.localdomain", "192.168.1.5", "[192.168.1.5]"),
            ("my_nas.lan", "192.168.1.5", "[192.168.1.5]"),
            ("attic", "127.0.0.1", "attic.localdomain"),
            ("", "unknown", "shoal.localdomain"),
        ] {
            assert_eq!(super::greeting(host_name, local.parse().ok()).to_string(), expected);
        }
    }
}
