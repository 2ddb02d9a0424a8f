//! Reads a test collection in the layout of BEIR or of SMART (CISI, Cranfield, MED and CACM).

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use protocol_federation::search::BEST_QUERY_BYTES_MAX;
use serde_json::Value;

/// The endings of each file's path, in lower case and in order of preference.
const DOCUMENT_FILES: &[&str] = &["corpus.jsonl", ".all", ".all.1400"];
const QUESTION_FILES: &[&str] = &["queries.jsonl", ".qry", "query.text"];
const JUDGEMENT_FILES: &[&str] =
    &["test.tsv", "dev.tsv", ".tsv", "rel", "qrels", "qrels.text", "qrels.txt"];

#[derive(Debug)]
pub(super) struct Collection {
    /// The title and text of each document.
    pub(super) documents: Vec<String>,
    /// The questions that have a relevant document.
    pub(super) questions: Vec<Question>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Question {
    pub(super) text: String,
    /// The grades of the relevant documents, by position. Higher is better.
    pub(super) grades: BTreeMap<usize, i32>,
}

impl Collection {
    pub(super) fn read(dir: &Path, documents_max: usize) -> anyhow::Result<Self> {
        let mut files = list(dir)?;
        if dir.join("qrels").is_dir() {
            files.extend(list(&dir.join("qrels"))?);
        }
        let mut documents = records(&read(&files, DOCUMENT_FILES)?).context("in the documents")?;
        documents.truncate(documents_max);
        let questions = records(&read(&files, QUESTION_FILES)?).context("in the questions")?;
        // Cranfield's judgements number the questions by position, and its best grade is 1.
        let is_cranfield = find(&files, &["cran.qry"]).is_some();
        let positions: BTreeMap<&str, usize> =
            documents.iter().map(|(id, _)| unpadded(id)).zip(0..).collect();
        let judgements = read(&files, JUDGEMENT_FILES)?;
        let mut grades: BTreeMap<&str, BTreeMap<usize, i32>> = BTreeMap::new();
        for (number, line) in judgements.lines().filter(|line| !line.trim().is_empty()).enumerate()
        {
            let Some((question, document, grade)) = judgement(line) else {
                // The first line may name the columns.
                ensure!(number == 0, "cannot read the judgement {line:?}");
                continue;
            };
            let grade = if is_cranfield && grade > 0 { 5 - grade } else { grade };
            if let Some(position) = positions.get(unpadded(document)).filter(|_| grade > 0) {
                grades.entry(unpadded(question)).or_default().insert(*position, grade);
            }
        }
        let judged = (1_u32..).zip(questions).filter_map(|(position, (id, text))| {
            let id = if is_cranfield { position.to_string() } else { id };
            let mut text = text.split_whitespace().collect::<Vec<_>>().join(" ");
            text.truncate(text.floor_char_boundary(BEST_QUERY_BYTES_MAX));
            Some(Question { text, grades: grades.remove(unpadded(&id))? })
        });
        let questions: Vec<Question> = judged.collect();
        ensure!(!questions.is_empty(), "no judgement names both a question and a document");
        Ok(Self { documents: documents.into_iter().map(|(_, text)| text).collect(), questions })
    }
}

fn list(dir: &Path) -> std::io::Result<Vec<PathBuf>> {
    fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect()
}

fn find<'a>(files: &'a [PathBuf], endings: &[&str]) -> Option<&'a PathBuf> {
    endings.iter().find_map(|ending| {
        let files = files.iter().filter(|path| path.is_file());
        files.filter(|path| path.to_string_lossy().to_lowercase().ends_with(ending)).min()
    })
}

fn read(files: &[PathBuf], endings: &[&str]) -> anyhow::Result<String> {
    let path =
        find(files, endings).with_context(|| format!("no file ends in one of {endings:?}"))?;
    let bytes = fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    // Some copies have a byte order mark, or the end-of-file mark of DOS.
    Ok(String::from_utf8_lossy(&bytes).trim_matches(['\u{feff}', '\x1a']).trim().to_owned())
}

/// Returns the ID and the text of each record.
fn records(file: &str) -> anyhow::Result<Vec<(String, String)>> {
    let lines = file.lines().map(str::trim_end).filter(|line| !line.is_empty());
    if file.starts_with('{') {
        return lines.map(json_record).collect();
    }
    let mut records: Vec<(String, String)> = Vec::new();
    let mut is_text = false;
    for line in lines {
        if let Some(id) = line.strip_prefix(".I ") {
            records.push((id.trim().to_owned(), String::new()));
        } else if let [b'.', field @ b'A'..=b'Z'] = line.as_bytes() {
            is_text = matches!(field, b'T' | b'W');
        } else if is_text && let Some((_, text)) = records.last_mut() {
            text.extend([line, "\n"]);
        }
    }
    Ok(records)
}

fn json_record(line: &str) -> anyhow::Result<(String, String)> {
    let record: Value = serde_json::from_str(line).with_context(|| format!("at {line:.60}"))?;
    let (Some(id), Some(text)) = (record.get("_id").or(record.get("id")), record["text"].as_str())
    else {
        bail!("expected the fields _id and text in {line:.60}");
    };
    let title = record["title"].as_str().map(|title| format!("{title}\n")).unwrap_or_default();
    Ok((id.as_str().map_or_else(|| id.to_string(), str::to_owned), format!("{title}{text}\n")))
}

/// Returns a question, a document and a grade. The four columns of CISI and CACM have no grade.
fn judgement(line: &str) -> Option<(&str, &str, i32)> {
    match line.split_whitespace().collect::<Vec<_>>()[..] {
        [question, "0" | "Q0", document, grade] | [question, document, grade] => {
            Some((question, document, grade.trim_end_matches(".0").parse().ok()?))
        }
        [question, document] | [question, document, "0", _] => Some((question, document, 1)),
        _ => None,
    }
}

fn unpadded(id: &str) -> &str {
    id.trim_start_matches('0')
}

#[cfg(test)]
mod tests {
    use super::{Collection, Question, fs};

    #[test]
    fn every_layout_gives_the_same_collection() {
        let smart = [".I 7\r\n.T \r\nCod\r\n.A\r\nAuthor\r\n.W\r\nquota", ".I 4\n.W\nwhich\n cod?"];
        let beir =
            [r#"{"_id":7,"title":"Cod","text":"quota"}"#, r#"{"_id":"q","text":"which cod?"}"#];
        for (names, [documents, questions], judgements) in [
            ("corpus.jsonl queries.jsonl qrels/test.tsv", beir, "query\tcorpus\tscore\nq\t7\t1"),
            ("CISI.ALL CISI.QRY CISI.REL", smart, "  4  7\t0\t0.000000"),
            ("MED.ALL MED.QRY MED.REL", smart, "4 0 7 1\n4 0 8 1"),
            ("cacm.all query.text qrels.text", smart, "04 0007  0 0"),
            ("cran.all.1400 cran.qry cranqrel", smart, "1 7 4\n1 7 -1"),
        ] {
            let dir = tempfile::tempdir().unwrap();
            fs::create_dir(dir.path().join("qrels")).unwrap();
            for (name, text) in names.split(' ').zip([documents, questions, judgements]) {
                fs::write(dir.path().join(name), text).unwrap();
            }
            let collection = Collection::read(dir.path(), 9).unwrap();
            assert_eq!(collection.documents, ["Cod\nquota\n"], "{names}");
            let expected = Question { text: "which cod?".to_owned(), grades: [(0, 1)].into() };
            assert_eq!(collection.questions, [expected], "{names}");
        }
    }
}
