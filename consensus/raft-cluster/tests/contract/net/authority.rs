//! A certificate authority for one test.

use raft_cluster::NodeId;
use raft_cluster::service::Tls;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

pub(crate) struct Authority(CertifiedIssuer<'static, KeyPair>);

/// A certificate and its private key, both as PEM.
pub(crate) struct Certified {
    pub(crate) certificate: String,
    pub(crate) key: String,
}

impl Authority {
    pub(crate) fn new(name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        let key = KeyPair::generate().unwrap();
        Self(CertifiedIssuer::self_signed(params, key).unwrap())
    }

    /// Returns the authority's own certificate.
    pub(crate) fn pem(&self) -> String {
        self.0.pem()
    }

    pub(crate) fn certify(&self, node: NodeId) -> Certified {
        self.certify_until(node, 2100)
    }

    pub(crate) fn certify_until(&self, node: NodeId, year: i32) -> Certified {
        let mut params = CertificateParams::new([format!("node-{node}")]).unwrap();
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        let key = KeyPair::generate().unwrap();
        let signed = params.signed_by(&key, &self.0).unwrap();
        Certified { certificate: signed.pem(), key: key.serialize_pem() }
    }

    /// Returns the settings of a node that trusts only this authority.
    pub(crate) fn tls(&self, node: NodeId) -> Tls {
        self.certify(node).tls(&self.pem())
    }
}

impl Certified {
    /// Returns the settings of a node that has this certificate, and trusts these authorities.
    pub(crate) fn tls(&self, authorities: &str) -> Tls {
        let Self { certificate, key } = self;
        Tls::from_pem(certificate.as_bytes(), key.as_bytes(), authorities.as_bytes()).unwrap()
    }
}
