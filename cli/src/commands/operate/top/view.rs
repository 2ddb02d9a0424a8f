//! State and drawing of the `shoal top` screen.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use cli_base::layout::{elide, wrap};
use cli_base::output::{duration_text, plain};
use cli_client::status::Snapshot;
use protocol_api::{HealthState, PeerStats, PeerStatus, Status};
use protocol_base::Fault;
use protocol_base::byte_count::format as bytes;
use ratatui::Frame;
use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};
use ratatui::layout::Constraint::{Fill, Length};
use ratatui::layout::{Layout, Rect};
use ratatui::style::{Color, Style, Stylize};
use ratatui::text::{Line, Text};
use ratatui::widgets::{Block, RenderDirection, Row, Sparkline, Table, TableState};
use unicode_width::UnicodeWidthStr;

use crate::common::jobs::scrub_state;
use crate::render::status::{name, role, state, zone};

pub(super) const HEADINGS: [&str; 12] = [
    "NAME", "STATE", "ROLE", "ZONE", "USED", "CAPACITY", "REQ/S", "IN/S", "OUT/S", "QUEUE",
    "CACHE", "STOLEN",
];
/// The first columns hold text. The rest hold numbers and are right-aligned.
const TEXT_COLUMNS: usize = 4;
/// Wide enough for typical values, so that columns stay in place as the load changes.
const WIDTHS_MIN: [usize; 12] = [4, 7, 6, 4, 9, 9, 6, 9, 9, 5, 5, 6];
/// The order in which a narrow terminal loses columns.
pub(super) const OPTIONAL_COLUMNS: [&str; 7] =
    ["CAPACITY", "ZONE", "ROLE", "STOLEN", "CACHE", "USED", "QUEUE"];
const HISTORY_MAX: usize = 200;

#[derive(Debug, Default)]
pub(super) struct View {
    snapshot: Snapshot,
    /// Why the latest refresh failed.
    error: Option<String>,
    /// Cluster totals per second, newest first: tenths of requests, bytes in, bytes out.
    history: VecDeque<[u64; 3]>,
    selected: usize,
}

impl View {
    pub(super) fn update(&mut self, refresh: Result<Snapshot, Fault>) {
        match refresh {
            Ok(snapshot) => {
                self.history.push_front(totals(&snapshot.status));
                self.history.truncate(HISTORY_MAX);
                (self.snapshot, self.error) = (snapshot, None);
            }
            Err(fault) => self.error = Some(fault.detail),
        }
    }

    /// Handles a key press. `Break` means quit.
    #[expect(clippy::wildcard_enum_match_arm, reason = "most keys do nothing")]
    pub(super) fn press(&mut self, key: KeyEvent) -> ControlFlow<()> {
        self.selected = match key.code {
            KeyCode::Char('q') | KeyCode::Esc => return ControlFlow::Break(()),
            KeyCode::Char('c') if key.modifiers == KeyModifiers::CONTROL => {
                return ControlFlow::Break(());
            }
            KeyCode::Up | KeyCode::Char('k') => self.selected.saturating_sub(1),
            KeyCode::Down | KeyCode::Char('j') => self.selected + 1,
            KeyCode::PageUp => self.selected.saturating_sub(10),
            KeyCode::PageDown => self.selected + 10,
            KeyCode::Home => 0,
            KeyCode::End => self.snapshot.status.peers.len(),
            _ => self.selected,
        };
        ControlFlow::Continue(())
    }

    pub(super) fn draw(&mut self, frame: &mut Frame<'_>) {
        let area = frame.area();
        let members = &self.snapshot.status.peers;
        self.selected = self.selected.min(members.len().saturating_sub(1));
        let header = self.header(area.width.into());
        let details = members.get(self.selected).map(details).unwrap_or_default();
        let mut footer = Text::from_iter(wrap(&details, area.width.into()));
        footer.push_line("q quit   ↑↓ select a peer".dim());
        let chart_height = if area.height < 20 { 0 } else { 6 };
        let heights = [
            Length(cells(header.height())),
            Length(chart_height),
            Fill(1),
            Length(cells(footer.height())),
        ];
        let [top, charts, table, bottom] = Layout::vertical(heights).areas(area);
        frame.render_widget(header, top);
        self.draw_charts(frame, charts);
        self.draw_table(frame, table);
        frame.render_widget(footer, bottom);
    }

    fn header(&self, width: usize) -> Text<'static> {
        let Snapshot { endpoint, status } = &self.snapshot;
        let summary = status.health.summary.clone();
        let (health, color) = match (&self.error, status.health.state) {
            (Some(error), _) => {
                (format!("Reconnecting; the figures below are stale. Error: {error}"), Color::Red)
            }
            (None, HealthState::Healthy) => (summary, Color::Green),
            (None, HealthState::Degraded) => (summary, Color::Yellow),
            (None, HealthState::Unavailable) => (summary, Color::Red),
        };
        let mut text = Text::default();
        text.push_line(plain(&format!("Cluster {} via {endpoint}", status.cluster_name)).bold());
        text.extend(wrap(&health, width).into_iter().map(|line| Line::styled(line, color)));
        let repair = &status.repair;
        text.push_line(match repair.blocks_missing_copies {
            0 => "Repair: idle".to_owned(),
            blocks => format!(
                "Repair: {blocks} blocks ({}) at {}/s{}",
                bytes(repair.bytes_missing),
                bytes(repair.rate_bytes_per_s),
                repair
                    .left_ms
                    .map_or(String::new(), |left| format!(", {} remaining", duration_text(left))),
            ),
        });
        if let Some(conversion) = crate::render::status::conversion(&status.classes) {
            text.extend(wrap(&conversion, width).into_iter().map(Line::from));
        }
        let scrub = &repair.scrub;
        text.push_line(format!(
            "Scrub:  {}; corrupt blocks found: {}",
            scrub_state(scrub),
            scrub.blocks_corrupt
        ));
        text
    }

    fn draw_charts(&self, frame: &mut Frame<'_>, area: Rect) {
        let [requests, received, sent] = self.history.front().copied().unwrap_or_default();
        // Each chart has a minimum scale, so that idle traffic does not fill it.
        let charts = [
            (format!(" Requests {}.{}/s ", requests / 10, requests % 10), 100),
            (format!(" In {}/s ", bytes(received)), 1 << 20),
            (format!(" Out {}/s ", bytes(sent)), 1 << 20),
        ];
        let areas: [Rect; 3] = Layout::horizontal([Fill(1); 3]).areas(area);
        for (index, ((title, scale), area)) in charts.into_iter().zip(areas).enumerate() {
            let values = self.history.iter().take(area.width.into()).map(|totals| totals[index]);
            let chart = Sparkline::default()
                .block(Block::bordered().title(title))
                .direction(RenderDirection::RightToLeft)
                .max(values.clone().fold(scale, u64::max))
                .data(values)
                .style(Color::Cyan);
            frame.render_widget(chart, area);
        }
    }

    fn draw_table(&self, frame: &mut Frame<'_>, area: Rect) {
        let status = &self.snapshot.status;
        let rows: Vec<_> =
            rows(status).into_iter().map(|row| row.map(|cell| elide(&cell, 20))).collect();
        let width = |column: usize| {
            rows.iter().map(|row| row[column].width()).fold(WIDTHS_MIN[column], usize::max)
        };
        let mut columns: Vec<usize> = (0..HEADINGS.len()).collect();
        for optional in OPTIONAL_COLUMNS {
            let needed = columns.iter().map(|column| width(*column) + 2).sum::<usize>() - 2;
            columns.retain(|column| cells(needed) <= area.width || HEADINGS[*column] != optional);
        }
        let visible = |row: &[String; 12]| {
            Row::new(columns.iter().map(|column| {
                let cell = Line::from(row[*column].clone());
                if *column < TEXT_COLUMNS { cell } else { cell.right_aligned() }
            }))
        };
        let body = rows.iter().zip(&status.peers).map(|(row, member)| {
            visible(row).style(if member.reachable { Color::Reset } else { Color::Red })
        });
        let table = Table::new(body, columns.iter().map(|column| cells(width(*column))))
            .header(visible(&HEADINGS.map(str::to_owned)).bold())
            .column_spacing(2)
            .row_highlight_style(Style::new().reversed());
        frame.render_stateful_widget(
            table,
            area,
            &mut TableState::new().with_selected(self.selected),
        );
    }
}

fn cells(count: usize) -> u16 {
    u16::try_from(count).unwrap_or(u16::MAX)
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the cast saturates")]
fn totals(status: &Status) -> [u64; 3] {
    let sum = |value: fn(&PeerStats) -> u64| {
        status
            .peers
            .iter()
            .filter_map(|member| member.stats.as_ref())
            .map(value)
            .fold(0, u64::saturating_add)
    };
    [
        sum(|stats| (stats.requests_per_s * 10.0).round() as u64),
        sum(|stats| stats.bytes_in_per_s),
        sum(|stats| stats.bytes_out_per_s),
    ]
}

/// Returns one row per peer, in the order of [`HEADINGS`]. Unknown values are dashes.
pub(super) fn rows(status: &Status) -> Vec<[String; 12]> {
    let row = |member: &PeerStatus| {
        let peer = &member.peer;
        let stat =
            |format: fn(&PeerStats) -> String| member.stats.as_ref().map_or("-".to_owned(), format);
        [
            name(peer).to_owned(),
            state(status, member).to_owned(),
            role(status, peer).to_owned(),
            zone(peer).to_owned(),
            bytes(peer.used),
            bytes(peer.capacity),
            stat(|stats| format!("{:.1}", stats.requests_per_s)),
            stat(|stats| bytes(stats.bytes_in_per_s)),
            stat(|stats| bytes(stats.bytes_out_per_s)),
            stat(|stats| stats.queue_depth.to_string()),
            stat(|stats| {
                stats.cache_hit_rate.map_or("-".to_owned(), |rate| format!("{:.0}%", rate * 100.0))
            }),
            stat(|stats| stats.jobs_stolen.to_string()),
        ]
    };
    status.peers.iter().map(row).collect()
}

fn details(member: &PeerStatus) -> String {
    let peer = &member.peer;
    let mut parts = vec![
        peer.raft.clone(),
        format!("zone {}", zone(peer)),
        format!("capacity {}", bytes(peer.capacity)),
    ];
    match &member.stats {
        Some(stats) => {
            parts.push(format!("version {}", stats.version));
            parts.push(format!("up {}", duration_text(stats.uptime_s.saturating_mul(1000))));
            parts.extend(stats.memory_bytes.map(|memory| format!("memory {}", bytes(memory))));
            parts.extend(stats.disk_free_bytes.map(|free| format!("disk free {}", bytes(free))));
            parts.push(format!("peer requests {:.1}/s", stats.peer_requests_per_s));
            parts.push(format!("errors {:.1}/s", stats.errors_per_s));
        }
        None if member.reachable => parts.push("load statistics need a newer shoald".to_owned()),
        None => parts.push("not responding".to_owned()),
    }
    format!("{}: {}", name(peer), parts.join(", "))
}

#[cfg(test)]
mod tests {
    use protocol_base::Kind;
    use ratatui::Terminal;
    use ratatui::backend::TestBackend;

    use super::*;

    fn snapshot() -> Snapshot {
        let mut snapshot = Snapshot::default();
        snapshot.status.health.summary = "Healthy".to_owned();
        for index in 0..50 {
            let stats = PeerStats { requests_per_s: 1.5, ..PeerStats::default() };
            let mut member = PeerStatus { stats: Some(stats), ..PeerStatus::default() };
            member.peer.name = format!("p{index}\x1b[2J");
            snapshot.status.peers.push(member);
        }
        snapshot
    }

    fn screen(view: &mut View, width: u16, height: u16) -> String {
        let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
        terminal.draw(|frame| view.draw(frame)).unwrap();
        terminal.backend().to_string()
    }

    #[test]
    fn the_screen_adapts_to_its_size_and_scrolls() {
        let mut view = View::default();
        view.update(Ok(snapshot()));
        let wide = screen(&mut view, 120, 24);
        assert!(HEADINGS.iter().all(|heading| wide.contains(heading)), "{wide}");
        assert!(wide.contains("Requests 75.0/s") && !wide.contains("p49"), "{wide}");
        assert!(view.press(KeyCode::End.into()).is_continue());
        let narrow = screen(&mut view, 60, 14);
        assert!(
            narrow.contains("OUT/S") && !narrow.contains("CAPACITY") && narrow.contains("p48"),
            "{narrow}"
        );
        for size in 1..30 {
            assert!(!screen(&mut view, size, size).contains('\x1b'));
        }
    }

    #[test]
    fn a_failed_refresh_replaces_the_health_sentence_until_one_succeeds() {
        let mut view = View::default();
        view.update(Ok(snapshot()));
        view.update(Err(Fault::new(Kind::Unavailable, "refused")));
        let stale = screen(&mut view, 80, 24);
        assert!(
            stale.contains("stale") && stale.contains("p1") && !stale.contains("Healthy"),
            "{stale}"
        );
        view.update(Ok(snapshot()));
        assert!(screen(&mut view, 80, 24).contains("Healthy"));
    }
}
