//! The ranked list finds what people type, and hidden documents do not affect it.

use node_runtime::env::MemoryBudget;
use protocol_base::Prng;
use protocol_federation::search::Tier::{self, Forms, Name, Partial, Text, Type, Typo};
use protocol_federation::search::{BEST_QUERY_BYTES_MAX, BestQuery};
use protocol_metadata::metadata::BucketName;

use super::{BestHit, BestResults, BestSearch, Matcher, score_range};
use crate::index::contents::search_test::{add, content, pick};
use crate::index::document::Fields;
use crate::index::index_test::put;
use crate::index::storage::IndexKind;
use crate::index::{ContentDocument, ContentIndex, Index, Visible};

struct Indexes(Index, ContentIndex);

impl Indexes {
    fn of(files: &[ContentDocument]) -> Self {
        let indexes = Self(Index::in_memory().unwrap(), ContentIndex::in_memory().unwrap());
        indexes.add(files);
        indexes
    }

    fn add(&self, files: &[ContentDocument]) {
        self.0.change(files.iter().map(|file| put(file.document.clone())).collect()).unwrap();
        self.0.commit(1).unwrap();
        add(&self.1, files.to_vec());
    }

    fn run(&self, query: &BestQuery, search: BestSearch<'_>) -> BestResults {
        let search = BestSearch { names: Some(&self.0), contents: Some(&self.1), ..search };
        let found = search.run(&Matcher::new(query), &|| false).unwrap();
        assert_eq!(found.hits.len() as u64, found.total.min(search.limit as u64), "{query:?}");
        let by_name = score_range(Text).end..score_range(Name).start;
        for BestHit { tier, score, .. } in &found.hits {
            assert!(
                score_range(*tier).contains(score) || (*tier < Typo && by_name.contains(score))
            );
        }
        found
    }

    fn find(&self, query: &BestQuery) -> Vec<(String, Tier)> {
        self.run(query, all()).hits.into_iter().map(|hit| (hit.document.key, hit.tier)).collect()
    }
}

fn all() -> BestSearch<'static> {
    BestSearch { limit: 1_000, ..BestSearch::default() }
}

fn parse(text: &str) -> BestQuery {
    BestQuery::parse(text).unwrap()
}

#[test]
fn finds_and_marks_other_spellings_in_names_and_text() {
    // Each spelling in a row finds all the others.
    let equivalent = [
        "invoices|invoice|invoicing",
        "study|studies",
        "Verträge|Vertrag|Vertrages",
        "journal|journaux",
        "canción|canciones",
        "informação|informações",
        "huis|huizen",
        "9:05|09:05",
        "731|0731|000731",
        "INV42|INV0042",
        "e-mail|email",
        "fattura|fatture",
        "договор|договоры",
        "Müller|mueller",
        "ガスメーター|ｶﾞｽﾒｰﾀｰ",
        "ＮＯ４５６７|NO4567",
        "DE89 3704 0044 0532 0130 00|DE89370400440532013000|DE 89 37040044 0532013000",
        "NL91 ABNA 0417 1643 00|NL91ABNA0417164300",
        "MT84 MALT 0110 0001 2345 MTLC AST0 01S|MT84MALT011000012345MTLCAST001S",
        "1.234,50|1234.5|1 234,50|1,234.50",
        "+49 30 7654321|030 765 43 21|+49307654321",
        "17.03.2031|2031-03-17|3/17/31|March 17th, 2031|17. März 2031|20310317",
    ];
    let mut cases = vec![
        ("rechnung", "Stromrechnungen", Forms),
        ("rechnung an mueller in berlin", "Müller Berlin Stromrechnung", Forms),
        ("facture du dentiste 2023", "2023 dentiste facture", Text),
        ("arzt", "Zahnarzt", Forms),
        ("*versicherung", "Hausratversicherung", Text),
        ("4567", "ＮＯ４５６７", Forms),
        ("taxpayer", "tax payer", Forms),
        ("April 2028", "21.04.2028", Forms),
        ("21 April", "2028-04-21", Forms),
        ("红烧肉食谱", "食谱：家常红烧肉", Forms),
        ("红烧肉的做法", "做法：家常红烧肉", Text),
        ("北京大学图书馆开放时间", "开放时间：图书馆，北京大学", Forms),
        ("2024年发票pdf", "pdf 发票 2024年", Forms),
        ("東京の天気", "天気は東京で晴れ", Text),
        ("確定申告書類", "書類を確定申告に使う", Forms),
        ("ガス料金", "料金はガスのみ", Text),
        ("ホテルレシート", "レシートはﾎﾃﾙから", Forms),
        ("여행사진", "사진과 여행", Forms),
        ("insurence", "insurance", Typo),
        ("bat", "bathymetry", Typo),
    ];
    for row in equivalent {
        cases.extend(row.split('|').flat_map(|a| row.split('|').map(move |b| (a, b, Forms))));
    }
    let files = cases.iter().enumerate().flat_map(|(at, (_, text, _))| {
        [content(&format!("x {text} x"), ""), content(&format!("t{at}"), text)]
    });
    let indexes = Indexes::of(&files.collect::<Vec<_>>());
    for (at, (typed, text, worst)) in cases.into_iter().enumerate() {
        let found = indexes.find(&parse(typed));
        for key in [format!("x {text} x"), format!("t{at}")] {
            assert!(found.iter().any(|it| it.0 == key && it.1 <= worst), "{typed}: {text}, {key}");
        }
        let matcher = Matcher::new(&parse(typed));
        assert!(!matcher.snippet(text).unwrap().marks.is_empty(), "{typed}: {text}");
        assert!(!matcher.marks(&content(text, "").document).is_empty(), "{typed}: {text}");
        assert!(matcher.tier_of_name(text).unwrap() <= worst, "{typed}: {text}");
    }
    for other in ["12.345,00", "123,45", "18.03.2031", "DE89370400440532013001", "\"rechnung\""] {
        assert_eq!(indexes.find(&parse(other)), [], "{other}");
    }
}

#[test]
fn ranks_in_tiers_and_keeps_operators_strict() {
    let mut files = [
        content("Dentist receipt.docx", "draft"),
        content("phrase", "a long letter that ends with a dentist receipt"),
        content("docx/dentist", "receipt receipt"),
        content("forms", "dentist receipts"),
        content("typo", "dentist reciept"),
        content("partial", "dentist dentist"),
        content("type", "nothing"),
        content("tag", "nothing"),
    ];
    files[6].document.content_type = "dentist/receipt".to_owned();
    files[7].document.tags.insert("kind".to_owned(), "image".to_owned());
    let indexes = Indexes::of(&files);
    let ranked = [(0, Name), (1, Text), (2, Text), (3, Forms), (4, Typo), (5, Partial), (6, Type)];
    for (query, expected) in [
        ("dentist receipt", &ranked[..]),
        ("dentist receipt -draft", &ranked[1..]),
        ("dentist receipt -type:docx", &ranked[1..]),
        ("dentist receipt type:jpg", &ranked[..6]),
        ("\"dentist receipt\"", &[(0, Name), (1, Text), (6, Type)]),
        ("type:docx", &[(0, Text)]),
        ("image -dentist", &[(7, Text)]),
        ("images", &[(7, Forms)]),
        ("!!!", &[]),
        ("\0", &[]),
    ] {
        let expected = expected.iter().map(|(at, tier)| (files[*at].document.key.clone(), *tier));
        assert_eq!(indexes.find(&parse(query)), expected.collect::<Vec<_>>(), "{query}");
    }
    assert_eq!(indexes.run(&parse("dentist Receipt"), all()).hits[5].missing, ["Receipt"]);
    let search = BestSearch { names: Some(&indexes.0), ..all() };
    assert!(search.run(&Matcher::new(&parse("dentist")), &|| true).is_err());
}

#[test]
fn unspaced_words_match_in_part_but_not_by_single_characters() {
    let files = [
        ("whole", "红烧肉食谱"),
        ("apart", "食谱：红烧肉"),
        ("dish", "红烧肉"),
        ("scattered", "谱，食，肉，烧，红，猫"),
        ("cat", "照片里有一只猫"),
        ("dog", "照片里有一只狗"),
    ];
    let indexes = Indexes::of(&files.map(|(key, text)| content(key, text)));
    for (query, expected) in [
        ("红烧肉食谱", "whole Text(), apart Forms(), dish Partial(食谱)"),
        ("猫照片", "cat Forms(), dog Partial(猫)"),
        ("\"红烧肉食谱\"", "whole Text()"),
        ("照片 -红烧肉食谱 -一只狗", "cat Text()"),
    ] {
        let hits = indexes.run(&parse(query), all()).hits.into_iter();
        let hits =
            hits.map(|it| format!("{} {:?}({})", it.document.key, it.tier, it.missing.join(" ")));
        assert_eq!(hits.collect::<Vec<_>>().join(", "), expected);
    }
    let longest: String = ('一'..).take(BEST_QUERY_BYTES_MAX / 3).collect();
    assert!(Matcher::new(&parse(&longest)).0.spellings.len() < 256);
}

#[test]
fn names_come_before_mentions_and_mentions_before_file_types() {
    let mut files = vec![
        content("Invoices 2030.xlsx", "totals"),
        content("2030/Old invoices, paid.txt", "an invoice"),
        content("Invoices/scan.pdf", "nothing"),
        content("Taxfile", "nothing"),
        content("brother_005025.pdf", "nothing"),
        content("mail.eml", "I attach last year's balance sheet, as a pdf"),
    ];
    for number in 10..40 {
        files.push(content(&format!("note {number}"), "Invoice 5025 includes tax"));
        files.push(content(&format!("Timesheet {number}.pdf"), "nothing"));
        files.push(content(&format!("{number}.xlsx"), "Sheet1 Sheet2"));
    }
    let indexes = Indexes::of(&files);
    for (query, key, place, tier) in [
        ("invoice", "Invoices 2030.xlsx", 0, Forms),
        ("invoice", "2030/Old invoices, paid.txt", 1, Text),
        ("invoice", "Invoices/scan.pdf", 32, Forms),
        ("tax", "Taxfile", 0, Forms),
        ("5025", "brother_005025.pdf", 0, Forms),
        ("sheet", "mail.eml", 5, Text),
        ("sheet 2", "10.xlsx", 0, Text),
    ] {
        let found = indexes.find(&parse(query));
        assert_eq!(found[place], (key.to_owned(), tier), "{query}: {found:?}");
    }
    let hits = indexes.run(&parse("pdf"), all()).hits;
    assert!(hits.iter().all(|hit| hit.score < score_range(Text).end), "an extension is no name");
    assert!(indexes.run(&parse("invoice"), all()).hits[1].in_body);
}

fn random_text(prng: &mut Prng, words_max: u64) -> String {
    let words = "the of und der invoice invoices invoise Stromrechnung rechnung image MyClip 0 17 03 \
                 2031 49,90 4990 Müller οδός İ ｶﾞｽ 写真 の 猫 レシート ที่ ４５ ½ 🎂 & € Re: type:pdf e\u{301}";
    let words: Vec<&str> = words.split(' ').collect();
    let mut text = pick(prng, &words).to_owned();
    for _ in 0..prng.below(words_max) {
        text += pick(prng, &[" ", " ", " ", " ", " ", "", ".", "-", " -", "* ", " \"", " +", "_"]);
        text += pick(prng, &words);
    }
    text
}

fn random_files(prng: &mut Prng, bucket: &str, count: usize) -> Vec<ContentDocument> {
    let file = |number| {
        let body = [(); 3].map(|()| random_text(prng, 25)).join("\n");
        let mut file = content(&format!("{number}/{}", random_text(prng, 4)), &body);
        file.document.bucket = bucket.to_owned();
        file.document.public = bucket == "photos";
        file.document.version = prng.below(3);
        file
    };
    (0..count).map(file).collect()
}

#[test]
fn a_pasted_name_or_sentence_finds_its_file() {
    let prng = &mut Prng::new(1);
    let mut files = random_files(prng, "photos", 150);
    files.push(content(&format!("x/{}", "a".repeat(300)), &"na ".repeat(1_300)));
    let indexes = Indexes::of(&files);
    for ContentDocument { document, body, .. } in &files {
        let sentence = pick(prng, &body.as_ref().unwrap().lines().collect::<Vec<_>>());
        for (text, worst) in [(document.key.split_once('/').unwrap().1, Name), (sentence, Text)] {
            let query = parse(text);
            let found = indexes.find(&query.literal().unwrap_or(query));
            let is_found = found.iter().any(|it| it.0 == document.key && it.1 <= worst);
            assert!(
                is_found || (worst == Text && !text.contains(char::is_alphanumeric)),
                "{text}: {worst:?}"
            );
        }
    }
}

#[test]
fn hidden_documents_segments_and_caches_change_no_result() {
    let visible = Visible::of_buckets(vec![BucketName::new("photos").unwrap()]);
    for seed in 0..4 {
        let prng = &mut Prng::new(seed);
        let mut files = random_files(prng, "photos", 4 << seed);
        let alone = Indexes::of(&files);
        let memory = MemoryBudget { total_bytes: seed << 17, ..MemoryBudget::default() };
        let names = Index::new(None, Fields::new(), IndexKind::Names, &memory).unwrap();
        let mixed = Indexes(names, ContentIndex::in_memory().unwrap());
        let mut replaced = files.clone();
        replaced.iter_mut().for_each(|file| file.body = Some(random_text(prng, 50)));
        files.extend(random_files(prng, "secret", 400));
        prng.shuffle(&mut files);
        [replaced, files].concat().chunks(100 << seed).for_each(|files| mixed.add(files));
        for _ in 0..40 {
            let query = parse(&random_text(prng, 5));
            let mut expected = alone.run(&query, all());
            let member = BestSearch { visible: Some(&visible), ..all() };
            assert_eq!(mixed.run(&query, member), expected, "seed {seed}: {query:?}");
            expected.hits.truncate(5);
            let guest = BestSearch { is_public: true, limit: 5, ..all() };
            assert_eq!(mixed.run(&query, guest), expected, "seed {seed}: {query:?}");
        }
    }
}
