//! Describes failures in words that a visitor understands.
//!
//! The text of an error is never passed on, because it may contain a host name or a URL.

use std::error::Error;
use std::io::{self, ErrorKind};

use reqwest::StatusCode;
use rustls::CertificateError;

use crate::text;

pub(crate) const UNKNOWN_HOST: &str = "the host name cannot be resolved";

pub(crate) fn status(status: StatusCode) -> String {
    match status.canonical_reason() {
        Some(reason) => format!("HTTP {} {reason}", status.as_u16()),
        None => format!("HTTP {}", status.as_u16()),
    }
}

/// Describes the first error in the chain of causes that is recognized.
pub(crate) fn describe(error: &(dyn Error + 'static)) -> String {
    let mut next = Some(error);
    while let Some(error) = next {
        if let Some(description) = recognize(error) {
            return description;
        }
        // The `source` of an I/O error skips the error that it wraps.
        next = match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
            Some(wrapped) => Some(wrapped),
            None => error.source(),
        };
    }
    "the connection failed".to_owned()
}

fn recognize(error: &(dyn Error + 'static)) -> Option<String> {
    if let Some(error) = error.downcast_ref::<rustls::Error>() {
        return Some(match error {
            rustls::Error::InvalidCertificate(error) => certificate(error),
            _ => "the TLS handshake failed".to_owned(),
        });
    }
    let description = if let Some(error) = error.downcast_ref::<reqwest::Error>() {
        match error {
            _ if error.is_dns() => UNKNOWN_HOST,
            _ if error.is_redirect() => "too many redirects",
            _ if error.is_timeout() => "the connection timed out",
            _ => return None,
        }
    } else {
        match error.downcast_ref::<io::Error>()?.kind() {
            ErrorKind::ConnectionRefused => "the connection was refused",
            ErrorKind::ConnectionReset => "the connection was reset",
            ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable => "the host is unreachable",
            _ => return None,
        }
    };
    Some(description.to_owned())
}

fn certificate(error: &CertificateError) -> String {
    let description = match error {
        CertificateError::ExpiredContext { time, not_after } => {
            let seconds = time.as_secs().saturating_sub(not_after.as_secs());
            &format!("expired {} ago", text::duration(seconds.cast_signed() * 1000))
        }
        CertificateError::NotValidYetContext { .. } => "is not valid yet",
        CertificateError::NotValidForNameContext { .. } => "is for another host name",
        CertificateError::UnknownIssuer => "is not from a trusted authority",
        // This is what `openssl req -x509` produces. rustls has no variant for it.
        CertificateError::Other(other) if other.to_string().contains("CaUsedAsEndEntity") => {
            "is self-signed"
        }
        _ => "is invalid",
    };
    format!("the certificate {description}")
}
