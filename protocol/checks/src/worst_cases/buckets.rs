//! Commands on a bucket's settings, scans, multipart uploads and webhooks.

use protocol_base::limits::*;
use protocol_metadata::metadata::notification::{
    Authorization, BACKLOG_MAX, BATCH_MAX, NotificationOp, Rule, WEBHOOKS_MAX, Webhook,
    WebhookChange, WebhookName, WebhookSecret,
};
use protocol_metadata::metadata::policy::{Acl, Ownership, PublicAccessBlock};
use protocol_metadata::metadata::s3::{
    BucketChange, CorsRule, Expiration, LifecycleRule, Part, RoutingRule, S3Op, Website,
};
use protocol_metadata::metadata::{
    Access, AccessOp, Actor, BucketSetting, Due, Grant, Op, Outcome, Role, SettingOp, query,
};

use super::inputs::*;
use super::peers::{add_members, set_class};
use super::world::World;

/// The text in each rule of a configuration that nearly fills a command.
const RULE_BYTES: usize = COMMAND_BYTES_MAX / S3_RULES_MAX - 70;

pub(super) fn configure(change: BucketChange) -> Op {
    Op::S3(S3Op::ConfigureBucket { name: bucket(0), change })
}

pub(super) fn publish() -> Op {
    Op::Access(AccessOp::SetBucketPublic { bucket: bucket(0), public: true })
}

pub(super) fn lifecycle() -> Op {
    let rule = |number: usize| {
        let mut rule = LifecycleRule {
            id: number.to_string(),
            enabled: true,
            expiration: Some(Expiration::Days(1)),
            ..LifecycleRule::default()
        };
        rule.filter.prefix = padded(0, RULE_BYTES);
        rule
    };
    configure(BucketChange::Lifecycle((0..S3_RULES_MAX).map(rule).collect()))
}

/// Leaves out the entries of uploads, which are cheap.
pub(super) fn purge_op(world: &World) -> Op {
    let mut entries =
        query::due(&world.rows, world.now(), LIST_ROWS_MAX).expect("the state is intact");
    entries.retain(|entry| !matches!(entry.due, Due::Upload(_)));
    entries.truncate(PURGE_ENTRIES_MAX);
    assert!(!entries.is_empty());
    Op::Purge { entries }
}

fn webhook(number: usize) -> WebhookName {
    padded(number, 2)
}

fn create_webhook(number: usize) -> Op {
    Op::Notification(NotificationOp::Create(definition(number)))
}

fn definition(number: usize) -> Box<Webhook> {
    Box::new(Webhook {
        name: webhook(number),
        url: format!("https://localhost/{}", "0".repeat(2_000)),
        ca_cert: Some("0".repeat(16 << 10)),
        secret: WebhookSecret::default(),
        batch_size: BATCH_MAX,
        max_backlog: BACKLOG_MAX,
    })
}

fn set_rules(count: usize, rule: impl Fn(usize) -> Rule) -> Op {
    Op::Notification(NotificationOp::SetRules {
        bucket: bucket(0),
        rules: (0..count).map(rule).collect(),
    })
}

/// Successive rules have different prefixes, which all match the objects of these cases.
fn rule(number: usize) -> Rule {
    let events = ["s3:ObjectCreated:*", "s3:ObjectRemoved:*", "s3:ObjectTagging:*"];
    Rule {
        id: number.to_string(),
        arn: webhook(number % WEBHOOKS_MAX).arn(),
        events: vec![events[number % events.len()].to_owned()],
        prefix: padded(0, RULE_BYTES + number % 2),
        suffix: String::new(),
    }
}

pub(super) fn add_webhooks(world: &mut World) {
    for number in 0..WEBHOOKS_MAX {
        world.run(create_webhook(number));
    }
    world.run(set_rules(S3_RULES_MAX, rule));
}

pub(super) fn settings(world: &mut World) {
    world.state = "largest settings";
    world.run(Op::Setting(SettingOp::Encrypts { raft_id: 1 }));
    world.run(Op::Setting(SettingOp::RequireEncryption(true)));
    // Short patterns take longest to decode.
    world.run(policy_of(Subject::Prefix, "x"));
    let cors = CorsRule {
        origins: vec!["*".to_owned(); RULE_BYTES / 2],
        methods: vec!["GET".to_owned()],
        ..CorsRule::default()
    };
    let redirect = RoutingRule { key: Some(padded(0, RULE_BYTES)), ..RoutingRule::default() };
    let website = Website::Pages {
        index: padded(0, KEY_BYTES_MAX),
        error: None,
        rules: vec![redirect; S3_RULES_MAX],
    };
    world.measure(
        owner(),
        [
            policy_of(Subject::Prefix, "y"),
            setting(BucketSetting::PublicAccessBlock(Some(PublicAccessBlock::default()))),
            setting(BucketSetting::Ownership(Some(Ownership::ObjectWriter))),
            setting(BucketSetting::Acl(Acl::PublicReadWrite)),
            setting(BucketSetting::Website(Some(Box::new(website)))),
            setting(BucketSetting::Encryption(Some(true))),
            setting(BucketSetting::KeepDeleted(Some(DAY_MS))),
            setting(BucketSetting::IndexContents(true)),
            setting(BucketSetting::Private),
            setting(BucketSetting::Open),
            configure(BucketChange::Versioning { enabled: true }),
            configure(BucketChange::PublicRead(true)),
            configure(BucketChange::Cors(vec![cors; S3_RULES_MAX])),
            configure(BucketChange::Tags(tags(0))),
            lifecycle(),
            Op::CreateBucket { name: bucket(1) },
            Op::S3(S3Op::CreateBucket {
                name: bucket(1),
                object_lock: true,
                public_read: true,
                location: label(),
            }),
        ],
    );
    world.measure(admin(), [setting(BucketSetting::Home)]);
}

pub(super) fn scans(world: &mut World) {
    world.state = "large objects";
    let large = world.large_object();
    for number in 0..=CLASS_SCAN_STEP.max(2 * BUCKET_SCAN_STEP) {
        world.write(&object(number), &large, 1);
    }
    add_members(world, SUPPORTED_PEERS_MAX);
    world.measure(owner(), [set_class(bucket(0))]);
    world.measure_and_run(owner(), publish());
    world.measure(Actor::System, [Op::ScanBucket { bucket: bucket(0) }]);
}

/// The bucket has more uploads and links than one step removes. Still more would only add steps.
pub(super) fn removal(world: &mut World) {
    world.state = "large multipart uploads, links and grants";
    for number in 1..=GRANTS_MAX {
        world.run(Op::CreateUser { name: user(number), role: Role::User });
        world.run(Op::Access(AccessOp::Grant(Grant {
            bucket: bucket(0),
            user: user(number),
            access: Access::Write,
        })));
    }
    for number in 0..1_024 {
        world.run_as(Actor::User(user(number % 2)), world.drop_box_op());
    }
    add_webhooks(world);
    world.run(slow_policy(Subject::Name));
    let create = create_multipart(&world.large_object());
    let put_part = |world: &World, id, number| {
        let part = Part {
            number,
            root: root(),
            size: 1,
            upload: world.upload(),
            md5: [0; 16],
            checksum: None,
            modified: world.now(),
        };
        Op::S3(S3Op::PutPart { name: object(0), id, part })
    };
    let mut id = 0;
    for count in 0..128 {
        id = world.run(create.clone());
        for number in 1..=if count < PURGE_ENTRIES_MAX { 5 } else { 1 } {
            world.run(put_part(world, id, number));
        }
    }
    let abort = Op::S3(S3Op::AbortMultipart { name: object(0), id });
    world.measure(owner(), [create, put_part(world, id, 1), abort]);
    world.elapsed_ms += S3_UPLOAD_IDLE_MS;
    world.measure(Actor::System, [purge_op(world)]);
    let remove = Op::RemoveBucket { name: bucket(0) };
    while world.attempt(owner(), remove.clone()) != Ok(Outcome::Done) {
        world.run(remove.clone());
    }
}

pub(super) fn webhooks(world: &mut World) {
    world.state = "most webhooks and rules";
    let id = world.run(create_webhook(0));
    world.run(set_rules(1, rule));
    world.write(&object(0), &small_object(), 2 * PURGE_STEP);
    for number in 1..WEBHOOKS_MAX {
        world.measure_and_run(admin(), create_webhook(number));
    }
    world.run(set_rules(S3_RULES_MAX, rule));
    for policy in [policy_of(Subject::Prefix, "*x*"), slow_policy(Subject::Prefix)] {
        world.run(policy);
        // A plus sign gives a prefix a second spelling, so each rule takes two checks.
        let long = |number| Rule { prefix: "+".repeat(KEY_BYTES_MAX), ..rule(number) };
        let most = (1..=COMMAND_BYTES_MAX / (KEY_BYTES_MAX + 70))
            .rev()
            .find(|count| world.attempt(owner(), set_rules(*count, long)).is_ok());
        assert!(most >= Some(10), "{most:?} rules are accepted");
        let empty = |_| Rule {
            id: String::new(),
            arn: String::new(),
            events: Vec::new(),
            prefix: String::new(),
            suffix: String::new(),
        };
        world
            .attempt(owner(), set_rules(COMMAND_BYTES_MAX / 6, empty))
            .expect_err("there are too many rules");
    }
    let authorization = Authorization::new("0".repeat(4_096));
    let change = Box::new(WebhookChange { reset_dropped: true, ..WebhookChange::default() });
    world.measure(
        admin(),
        [
            NotificationOp::ChangeAuthorized {
                name: webhook(0),
                change: change.clone(),
                authorization: Some(authorization.clone()),
            },
            NotificationOp::Change { name: webhook(0), change },
            NotificationOp::Acknowledge {
                name: webhook(0),
                id,
                delivered: PURGE_STEP as u64,
                error: None,
            },
        ]
        .map(Op::Notification),
    );
    world.measure_and_run(
        admin(),
        Op::Notification(NotificationOp::Remove { name: webhook(0), force: true }),
    );
    world.measure(Actor::System, [Op::Notification(NotificationOp::Sweep)]);
    let create = NotificationOp::CreateAuthorized { webhook: definition(0), authorization };
    world.measure(admin(), [Op::Notification(create)]);
}
