//! Login for one user, who may do everything.
//!
//! A client logs in at one node and uses its token at all of them. The token is therefore derived
//! from the credentials, and needs no state. It is valid until the password changes.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, bail};
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;
use tonic::{Request, Response, async_trait};

use crate::api::{Api, Reply};
use crate::error::Error;
use crate::proto::etcd::auth_server::Auth;
use crate::proto::etcd::{AuthenticateRequest, AuthenticateResponse};

pub(crate) struct User {
    mac: Hmac<Sha256>,
}

impl User {
    /// Reads a file with one line, `NAME:PASSWORD`.
    pub(crate) fn read(file: &Path) -> anyhow::Result<Self> {
        let path = file.display();
        let line = fs::read_to_string(file).with_context(|| format!("cannot read {path}"))?;
        match line.trim_end_matches(['\r', '\n']).split_once(':') {
            Some((name, password)) if !name.is_empty() && !password.is_empty() => {
                Ok(Self::new(name, password))
            }
            _ => bail!("{path} must contain NAME:PASSWORD"),
        }
    }

    fn new(name: &str, password: &str) -> Self {
        let mac = Hmac::new_from_slice(password.as_bytes()).expect("HMAC takes keys of any length");
        Self { mac: mac.chain_update("kv token for ").chain_update(name) }
    }

    fn token(self) -> String {
        BASE64.encode(self.mac.finalize().into_bytes())
    }

    /// Compares in constant time.
    pub(crate) fn check(&self, token: &[u8]) -> Result<(), Error> {
        let token = BASE64.decode(token).map_err(|_| Error::InvalidToken)?;
        self.mac.clone().verify_slice(&token).map_err(|_| Error::InvalidToken)
    }
}

#[async_trait]
impl Auth for Api {
    async fn authenticate(
        &self,
        request: Request<AuthenticateRequest>,
    ) -> Reply<AuthenticateResponse> {
        let user = self.node.user.as_ref().ok_or(Error::AuthNotEnabled)?;
        let request = request.into_inner();
        let token = User::new(&request.name, &request.password).token();
        user.check(token.as_bytes()).map_err(|_| Error::AuthFailed)?;
        Ok(Response::new(AuthenticateResponse { header: Some(self.node.header(0)), token }))
    }
}
