//! Decodes a summary of another cluster's catalog, and matches a query against it.
#![no_main]

use protocol_federation::search::{Query, Statistics, Summary, SummaryQuery};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let Ok(summary) = Summary::decode(input.to_vec().into()) else { return };
    for query in ["oslo holyday", "o* -holiday", "type:image"] {
        let query = Query::parse(query).expect("it is a query");
        let summary_query =
            SummaryQuery::of(&query, |text| text.split(' ').map(str::to_owned).collect());
        let mut statistics = Statistics::default();
        statistics.add(&summary, &summary_query);
        assert!(summary.estimate(&summary_query, &statistics).found <= summary.names());
    }
});
