//! The ranked list: any text is a query, folders are hits, and hidden documents leave no trace.

use futures::future::join_all;
use protocol_base::Prng;
use serde_json::{Value, json};

use super::content_search::set_indexed;
use super::daemon::{Daemon, Expect, User, admin, eventually};
use super::file_grants::share;

/// Stores files in an indexed bucket, and waits until they are searchable.
async fn store(user: &User<'_>, bucket: &str, files: &[(&str, &str)]) {
    for (key, text) in files {
        let key: String = key.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let put = user.request(&format!("PUT objects/{bucket}/{key}"));
        put.header("x-oc-mtime", "1000000000").body(text.to_string()).expect(201).await;
    }
    set_indexed(user.daemon, bucket, true).await;
    let stored = user.request(&format!("GET buckets/{bucket}")).expect(200).await.json();
    eventually("the indexes", async || {
        let found = search(user, "", &format!("bucket:{bucket}")).await;
        let is_read = found["contents"]["pending"] == 0 && found["contents"]["building"] == false;
        (is_read && found["total"] == stored["objects"]).then_some(())
    })
    .await;
}

async fn search(user: &User<'_>, options: &str, text: &str) -> Value {
    user.request(&format!("GET search?{options}")).query(&[("q", text)]).expect(200).await.json()
}

async fn best(user: &User<'_>, text: &str) -> Value {
    search(user, "mode=best&limit=100", text).await
}

fn column(found: &Value, field: &str) -> Vec<Value> {
    found["hits"].as_array().unwrap().iter().map(|hit| hit[field].clone()).collect()
}

#[tokio::test]
async fn every_pasted_name_and_sentence_finds_its_file() {
    const PIECES: &str = "report -final - & Re: 10:30 49,90 € \"open “so” a* * type:pdf size:big \
        owner:x bucket:y cluster:z taken:2024 Müller 東京 (1) 🎉 IMG_07 it's 100% #3 a+b the";
    let pieces: Vec<_> = PIECES.split(' ').collect();
    let mut prng = Prng::new(1);
    let mut phrase = |length: usize| {
        Vec::from_iter((0..length).map(|_| pieces[prng.index(pieces.len()).unwrap()])).join(" ")
    };
    let mut files = Vec::new();
    for (number, piece) in pieces.iter().enumerate() {
        for name in [piece.to_string(), format!("{} {piece}.txt", phrase(1 + number % 3))] {
            let sentence = format!("So {}.", phrase(3 + 2 * number));
            let text = format!("Dear all. {}\nGoodbye.", sentence.replacen(' ', "\n", 2));
            files.push((name, sentence, text));
        }
    }
    let daemon = Daemon::start(&[]).await;
    let admin = admin(&daemon);
    let stored = Vec::from_iter(files.iter().map(|(name, _, text)| (&name[..], &text[..])));
    store(&admin, "box", &stored).await;
    let mut missed = Vec::new();
    for (name, sentence, _) in &files {
        for pasted in [name, sentence] {
            let found = search(&admin, "mode=best&limit=3", pasted).await;
            missed.extend((!column(&found, "key").contains(&json!(name))).then_some(pasted));
        }
    }
    assert!(missed.is_empty(), "{missed:#?}");
}

#[tokio::test]
async fn words_are_approximate_and_operators_are_strict() {
    let daemon = Daemon::start(&[]).await;
    let admin = admin(&daemon);
    let files = [
        ("boiler invoice.txt", "paid"),
        ("exact.txt", "Re: boiler invoice"),
        ("forms.txt", "invoices for two boilers"),
        ("some-draft.txt", "boiler room"),
    ];
    store(&admin, "box", &files).await;
    let found = best(&admin, "boiler invoice").await;
    assert_eq!(column(&found, "key"), files.map(|(key, _)| key));
    assert_eq!(column(&found, "match"), ["name", "text", "forms", "partial"]);
    assert_eq!(found["hits"][3]["missing"], json!(["invoice"]));
    assert_eq!(found["hits"][2]["snippet"]["marks"][0], json!({ "start": 0, "end": 8 }));
    assert!(found["hits"][0]["file_time"].as_str().unwrap().starts_with("2001-09-09T01:46:40"));
    for (text, total) in [
        ("boiler -room", 3),
        ("-draft", 3),
        ("\"boiler room\" invoice", 1),
        ("boiler type:pdf", 0),
        ("boiler taken:2001", 0),
        ("boiler -taken:2001", 4),
        ("?!", 0),
        (&"é".repeat(2048), 0),
    ] {
        assert_eq!(best(&admin, text).await["total"], total, "{text}");
    }
    let mistyped = best(&admin, "boiler size:big").await;
    assert!(mistyped["notice"].as_str().unwrap().contains("expected a size"));

    let plain = search(&admin, "", &"Re: boiler & ".repeat(20)).await;
    assert_eq!(column(&plain, "key"), ["exact.txt"]);
    assert!(plain["hits"][0].get("match").is_none());
    let too_long = format!("mode=best&q={}", "a".repeat(4097));
    for options in ["q=size:big", "mode=good", "homes=ann", &too_long] {
        admin.request(&format!("GET search?{options}")).expect(400).await;
    }
    admin.request("GET search?mode=best&q=cluster:nowhere").expect(404).await;

    admin.request("PUT objects/box/exact.txt").body("withdrawn").expect(200).await;
    admin.request("DELETE objects/box/forms.txt").expect(200).await;
    assert_eq!(column(&best(&admin, "invoice").await, "key"), ["boiler invoice.txt"]);
}

#[tokio::test]
async fn folders_are_hits_and_pages_make_up_the_list() {
    let daemon = Daemon::start(&[]).await;
    let admin = admin(&daemon);
    let files = [
        ("Family Photos/2024/a.txt", "same"),
        ("Family Photos/b.txt", "same"),
        ("old/Family Photos/", ""),
        ("note.txt", "the family photos are safe"),
    ];
    store(&admin, "box", &files).await;
    for (fold, total) in [(false, 5), (true, 4)] {
        let options = format!("mode=best&fold={fold}");
        let all = search(&admin, &options, "Family Photos").await;
        assert_eq!(all["total"], total, "{all}");
        assert_eq!(column(&all, "key")[..2], ["Family Photos/", "old/Family Photos/"]);
        assert_eq!(column(&all, "folder")[..3], [json!(true), json!(true), Value::Null]);
        for (at, key) in column(&all, "key").into_iter().enumerate() {
            let page =
                search(&admin, &format!("{options}&limit=1&after={at}"), "Family Photos").await;
            assert_eq!(column(&page, "key"), [key]);
            assert_eq!(page["next"].is_null(), at + 1 == total);
        }
    }
    for text in ["photos 2024", "\"2024\"", "Family Photos/2024/"] {
        assert_eq!(best(&admin, text).await["hits"][0]["key"], "Family Photos/2024/", "{text}");
    }
    store(&admin, "box", &[("letter.txt", "a photo of the family")]).await;
    assert_eq!(best(&admin, "photo family").await["hits"][0]["key"], "Family Photos/");
    assert!(!column(&best(&admin, "family size:>0").await, "folder").contains(&json!(true)));

    let crowd = Vec::from_iter((0..260).map(|number| format!("Trip 2019/{number}")));
    let others = ["x/y/Trip/a b c", "@eaDir/Trip/preview"];
    let keys = others.into_iter().chain(crowd.iter().map(String::as_str));
    store(&admin, "box", &Vec::from_iter(keys.map(|key| (key, "")))).await;
    assert_eq!(column(&best(&admin, "trip").await, "key")[..2], ["x/y/Trip/", "Trip 2019/"]);
}

#[tokio::test]
async fn a_search_in_a_folder_counts_everything_there_and_nothing_else() {
    let daemon = Daemon::start(&[]).await;
    let (admin, ann) = (admin(&daemon), daemon.restricted("ann").await);
    let bob = daemon.restricted("bob").await;
    let inside = Vec::from_iter((0..30).map(|number| format!("polls/old/{number}.csv")));
    let others = ["polls.csv", "polls/top.csv", "polls0/1.csv", "polls/older/1.csv", "top -b.csv"];
    let keys = others.into_iter().chain(inside.iter().map(String::as_str));
    store(&ann, "lab", &Vec::from_iter(keys.map(|key| (key, "walrus")))).await;
    store(&ann, "other", &[("polls/old/1.csv", "walrus")]).await;
    share(&ann, "lab/polls/older/", "bob", "read").await;
    for mode in ["plain", "best"] {
        for (user, folder, text, total) in [
            (&ann, "lab", "type:csv", 35),
            (&ann, "lab/polls", "type:csv", 32),
            (&ann, "lab/polls/old/", "walrus", 30),
            (&ann, "lab/polls/old", "polls", 30),
            (&ann, "lab/pol", "type:csv", 0),
            (&ann, "lab/polls0", "top -b.csv", 0),
            (&admin, "lab/polls/old", "type:csv", 30),
            (&bob, "lab/polls", "walrus", 1),
            (&bob, "other", "walrus", 0),
        ] {
            let found = search(user, &format!("mode={mode}&limit=5&in={folder}"), text).await;
            assert_eq!(found["total"], total, "{mode} {text} in {folder}: {found}");
            let paths = column(&found, "path");
            assert!(paths.iter().all(|it| it.as_str().unwrap().starts_with(folder)), "{found}");
        }
    }
    for options in ["in=", "in=/polls", "in=lab&cluster=a"] {
        ann.request(&format!("GET search?{options}")).expect(400).await;
    }
}

#[tokio::test]
async fn wildcards_match_the_names_that_the_user_may_find() {
    let daemon = Daemon::start(&[]).await;
    let (admin, ann) = (admin(&daemon), daemon.restricted("ann").await);
    let files =
        ["1.csv", "a/12.CSV", "a/21.csv", "a/1.csv.bak", "1/2.csv"].map(|key| (key, "walrus"));
    store(&ann, "lab", &files).await;
    store(&admin, "hidden", &[("13.csv", "walrus")]).await;
    for (text, expected) in [
        ("1*.csv", &["1.csv", "a/12.CSV"][..]),
        ("walrus ??.csv", &["a/12.CSV", "a/21.csv"]),
        ("walrus -*.csv", &["a/1.csv.bak"]),
        ("lab/*.csv", &["1.csv"]),
    ] {
        for mode in ["mode=plain", "mode=best"] {
            let found = search(&ann, mode, text).await;
            let mut keys = column(&found, "key");
            keys.sort_by_key(Value::to_string);
            assert!(keys == expected && found["total"] == expected.len(), "{mode} {text}: {found}");
        }
    }
}

#[tokio::test]
#[ignore = "long"]
async fn a_folded_total_is_exact_or_says_that_it_is_a_lower_bound() {
    let daemon = Daemon::start(&[]).await;
    let admin = admin(&daemon);
    // Each content has two names, which rank far apart.
    for (contents, is_exact) in [(0..150, true), (150..501, false)] {
        for folder in ["a", "b"] {
            let names =
                Vec::from_iter(contents.clone().map(|it| (format!("box/{folder}/{it}"), it)));
            for names in names.chunks(16) {
                join_all(
                    names.iter().map(async |(name, it)| daemon.put(name, &it.to_string()).await),
                )
                .await;
            }
        }
        eventually("the index", async || {
            (search(&admin, "", "bucket:box").await["total"] == 2 * contents.end).then_some(())
        })
        .await;
        let found = search(&admin, "fold=true&limit=5", "bucket:box").await;
        let total = found["total"].as_u64().unwrap();
        assert_eq!(found["total_is_lower_bound"] == true, !is_exact, "{found}");
        assert!(
            total == contents.end || (!is_exact && (6..contents.end).contains(&total)),
            "{total}"
        );
    }
}

#[tokio::test]
#[ignore = "long"]
async fn a_search_without_a_full_match_counts_the_texts_that_are_only_partly_indexed() {
    let daemon = Daemon::start(&[]).await;
    let (admin, ann) = (admin(&daemon), daemon.restricted("ann").await);
    let table = format!("walrus\n{}narwhal\n", format!("{},\n", "-".repeat(1_000)).repeat(4_000));
    store(&admin, "box", &[("table.txt", &table), ("note.txt", "seal")]).await;
    store(&ann, "own", &[("note.txt", "seal")]).await;
    for (user, options, text, truncated) in [
        (&admin, "", "narwhal", 1),
        (&admin, "mode=best", "narwhal", 1),
        (&admin, "mode=best", "narwhal seal", 1),
        (&admin, "mode=best", "walrus", 0),
        (&admin, "in=box/other", "narwhal", 0),
        (&ann, "", "narwhal", 0),
    ] {
        let found = search(user, options, text).await;
        assert_eq!(found["contents"]["truncated"], truncated, "{options} {text}: {found}");
    }
}

#[tokio::test]
async fn the_unshared_part_of_a_home_leaves_no_trace_unless_an_administrator_asks() {
    let daemon = Daemon::start(&[]).await;
    let admin = admin(&daemon);
    let ann = daemon.restricted("ann").await;
    let bob = daemon.restricted("bob").await;
    let home = ann.request("POST home").expect(200).await.text("bucket");
    store(&ann, "home-office", &[("rota.txt", "dentist at noon")]).await;
    daemon.open("home-office").await;
    store(&ann, &home, &[("health/bills/a.txt", "dentist"), ("health/bills/b.txt", "crown")]).await;
    for recipient in ["admin", "bob"] {
        share(&ann, &format!("{home}/health/bills/"), recipient, "read").await;
    }
    store(&ann, &home, &[]).await;
    let observe = async || {
        let mut seen = Vec::new();
        for text in ["dentist crown", "dentists", "dentisst", "health", "bills", "dentist -5"] {
            for (user, options) in [(&admin, "mode=best"), (&bob, "mode=best&homes=all")] {
                let found = search(user, options, text).await;
                assert!(!column(&found, "key").contains(&json!("health/")), "{found}");
                let hits = ["key", "score", "match"].map(|field| column(&found, field));
                seen.push(json!([text, found["total"], hits]));
            }
        }
        seen
    };
    let before = observe().await;
    store(&ann, &home, &[("bills/dentists.txt", "dentist -5"), ("c.txt", "dentisst dentist")])
        .await;
    assert_eq!(observe().await, before);

    assert_eq!(best(&bob, "bills").await["hits"][0]["key"], "health/bills/");
    assert!(best(&bob, "dentist").await["other_homes"].is_null());
    let own = best(&admin, "dentist").await;
    assert_eq!([&own["total"], &own["other_homes"]], [2, 1]);
    assert_eq!(search(&admin, "", "dentist").await["total"], 2);
    assert_eq!(best(&admin, &format!("dentist bucket:{home}")).await["total"], 3);
    for options in ["mode=best&homes=all", "homes=all"] {
        assert_eq!(search(&admin, options, "dentist").await["total"], 4);
    }
}
