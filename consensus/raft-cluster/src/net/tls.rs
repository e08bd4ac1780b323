//! Mutual TLS 1.3 between nodes.
//!
//! A certificate from the cluster's certificate authority (CA) identifies node N by the DNS name
//! `node-N`. The side that dials checks that name against the peer that it wants, and the side that
//! accepts checks it against the greeting. Addresses are not checked, so a node can move.

use std::fmt;
use std::io;
use std::sync::Arc;

use tokio::net::TcpStream;
use tokio_rustls::rustls::client::{Resumption, verify_server_name};
use tokio_rustls::rustls::crypto::{CryptoProvider, aws_lc_rs};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{ClientConfig, Error, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use super::frame::invalid;
use super::stream::Stream;
use crate::types::NodeId;

/// A node's certificate and key, and the CA certificates that it trusts.
#[derive(Clone)]
pub struct Tls {
    certificate: CertificateDer<'static>,
    client: TlsConnector,
    server: TlsAcceptor,
}

impl Tls {
    /// Reads the contents of three PEM files: the node's certificate chain, its private key, and
    /// one or more CA certificates. The node's certificate must be for the DNS name `node-N`,
    /// where N is its ID.
    ///
    /// # Errors
    ///
    /// If a certificate or the key is missing or unsupported, or the two do not match.
    pub fn from_pem(chain: &[u8], key: &[u8], ca_certificates: &[u8]) -> io::Result<Self> {
        let chain = certificates(chain, "the node's certificate file")?;
        let key = private_key(key)?;
        let mut roots = RootCertStore::empty();
        for root in certificates(ca_certificates, "the CA file")? {
            roots.add(root).map_err(invalid)?;
        }
        let roots = Arc::new(roots);
        let provider = Arc::new(aws_lc_rs::default_provider());
        let client = client_config(&provider, Arc::clone(&roots), chain.clone(), key.clone_key())?;
        let server = server_config(provider, roots, chain.clone(), key)?;
        Ok(Self {
            certificate: chain[0].clone(),
            client: Arc::new(client).into(),
            server: Arc::new(server).into(),
        })
    }

    pub(crate) fn is_for(&self, node: NodeId) -> bool {
        is_for(&self.certificate, node)
    }

    /// Performs the client's handshake, and checks that the server is `peer`.
    pub(super) async fn connect(
        &self,
        peer: NodeId,
        socket: TcpStream,
    ) -> io::Result<Box<dyn Stream>> {
        let stream = self.client.connect(name(peer), socket).await?;
        Ok(Box::new(TlsStream::from(stream)))
    }

    /// Performs the server's handshake. On failure it returns the socket, after sending an alert.
    pub(super) async fn accept(&self, socket: TcpStream) -> Result<Box<dyn Stream>, TcpStream> {
        match self.server.accept(socket).into_fallible().await {
            Ok(stream) => Ok(Box::new(TlsStream::from(stream))),
            Err((_, socket)) => Err(socket),
        }
    }
}

impl Stream for TlsStream<TcpStream> {
    fn may_be(&self, node: NodeId) -> bool {
        let chain = self.get_ref().1.peer_certificates();
        let peer_certificate = chain.and_then(|chain| chain.first());
        peer_certificate.is_some_and(|certificate| is_for(certificate, node))
    }
}

/// Configures the side that dials. It never resumes a session, so every connection is
/// authenticated from scratch.
fn client_config(
    provider: &Arc<CryptoProvider>,
    roots: Arc<RootCertStore>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> io::Result<ClientConfig> {
    let mut config = ClientConfig::builder_with_provider(Arc::clone(provider))
        .with_protocol_versions(&[&TLS13])
        .map_err(invalid)?
        .with_root_certificates(roots)
        .with_client_auth_cert(chain, key)
        .map_err(|error| match error {
            Error::InconsistentKeys(_) => invalid("the private key does not match the certificate"),
            error => invalid(error),
        })?;
    config.resumption = Resumption::disabled();
    Ok(config)
}

/// Configures the side that accepts. It requires a client certificate, and issues no session tickets.
fn server_config(
    provider: Arc<CryptoProvider>,
    roots: Arc<RootCertStore>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> io::Result<ServerConfig> {
    let verifier = WebPkiClientVerifier::builder_with_provider(roots, Arc::clone(&provider));
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])
        .map_err(invalid)?
        .with_client_cert_verifier(verifier.build().map_err(invalid)?)
        .with_single_cert(chain, key)
        .map_err(invalid)?;
    config.send_tls13_tickets = 0;
    Ok(config)
}

/// Returns the DNS name in a node's certificate.
fn name(node: NodeId) -> ServerName<'static> {
    ServerName::try_from(format!("node-{node}")).expect("`node-N` is a valid DNS name")
}

fn is_for(certificate: &CertificateDer<'_>, node: NodeId) -> bool {
    let parsed = ParsedCertificate::try_from(certificate);
    parsed.is_ok_and(|parsed| verify_server_name(&parsed, &name(node)).is_ok())
}

/// Parses at least one certificate. `file` describes the file in the error message.
fn certificates(pem: &[u8], file: &str) -> io::Result<Vec<CertificateDer<'static>>> {
    let parsed: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    match parsed {
        Ok(certificates) if !certificates.is_empty() => Ok(certificates),
        Ok(_) => Err(invalid(format!("{file} contains no valid PEM certificate"))),
        Err(error) => Err(invalid(format!("{file} contains no valid PEM certificate: {error}"))),
    }
}

fn private_key(pem: &[u8]) -> io::Result<PrivateKeyDer<'static>> {
    let Some(Ok(key)) = PrivateKeyDer::pem_slice_iter(pem).next() else {
        return Err(invalid("the key file contains no unencrypted PEM private key"));
    };
    Ok(key)
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").finish_non_exhaustive()
    }
}
