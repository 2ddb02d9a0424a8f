//! When a certificate is due for renewal, and when the operator should be warned.

use protocol_api::CertificateStatus;
use protocol_base::WallTime;

pub(super) const DAY_MS: u64 = 86_400_000;

/// A certificate's period, in Unix milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Validity {
    pub(super) start_ms: u64,
    pub(crate) end_ms: u64,
}

impl Validity {
    /// Reads the period of a DER certificate.
    pub(crate) fn of(der: &[u8]) -> Option<Self> {
        let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
        let millis = |seconds: i64| u64::try_from(seconds).unwrap_or(0).saturating_mul(1000);
        let period = certificate.validity();
        Some(Self {
            start_ms: millis(period.not_before.timestamp()),
            end_ms: millis(period.not_after.timestamp()),
        })
    }

    const fn length_ms(self) -> u64 {
        self.end_ms.saturating_sub(self.start_ms)
    }

    /// Renewal begins when a third of the period remains.
    pub(super) const fn is_due(self, now: WallTime) -> bool {
        now.as_unix_millis() >= self.end_ms - self.length_ms() / 3
    }

    /// A certificate is overdue in the last sixth of its period, but for at most 30 days. A root has
    /// 180 days, because every device must install its successor.
    pub(crate) fn status(self, kind: &str) -> CertificateStatus {
        let notice_days = if kind == "root" { 180 } else { 30 };
        CertificateStatus {
            kind: kind.to_owned(),
            expires_ms: self.end_ms,
            overdue_ms: self.end_ms - (self.length_ms() / 6).min(notice_days * DAY_MS),
            ..CertificateStatus::default()
        }
    }
}
