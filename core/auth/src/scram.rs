//! SCRAM (RFC 5802, KIP-84) with SHA-256 and SHA-512. Neither the password nor an equivalent is
//! transmitted or stored.
//!
//! ```text
//! client  n,,n=ann,r=NONCE
//! server  r=NONCE+SERVER_NONCE,s=SALT,i=ITERATIONS
//! client  c=biws,r=NONCE+SERVER_NONCE,p=PROOF
//! server  v=SIGNATURE
//! ```
//!
//! To prevent user enumeration, an unknown user gets a normal challenge with a stable salt, and
//! authentication fails only at the proof.

use crate::{Secret, constant_time_eq};
use data_encoding::BASE64;
use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256, Sha512};
use std::fmt;

/// Both client and server reject a lower iteration count.
pub const ITERATIONS_MIN: u32 = 4096;
/// Bounds the CPU time that a server can make a client spend.
const ITERATIONS_MAX: u32 = 1_000_000;
/// The size limit of a message, in bytes.
const MESSAGE_MAX: usize = 16 * 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Mechanism {
    Sha256,
    Sha512,
}

impl Mechanism {
    pub const ALL: [Mechanism; 2] = [Mechanism::Sha256, Mechanism::Sha512];

    pub fn name(self) -> &'static str {
        match self {
            Mechanism::Sha256 => "SCRAM-SHA-256",
            Mechanism::Sha512 => "SCRAM-SHA-512",
        }
    }
    pub fn from_name(name: &str) -> Option<Mechanism> {
        Self::ALL.into_iter().find(|m| m.name() == name)
    }
    /// Kafka's number (`ScramMechanism`).
    pub fn id(self) -> i8 {
        match self {
            Mechanism::Sha256 => 1,
            Mechanism::Sha512 => 2,
        }
    }
    pub fn from_id(id: i8) -> Option<Mechanism> {
        Self::ALL.into_iter().find(|m| m.id() == id)
    }

    fn hash(self, data: &[u8]) -> Vec<u8> {
        match self {
            Mechanism::Sha256 => Sha256::digest(data).to_vec(),
            Mechanism::Sha512 => Sha512::digest(data).to_vec(),
        }
    }
    fn hmac(self, key: &[u8], data: &[u8]) -> Vec<u8> {
        const ANY: &str = "HMAC accepts keys of any length";
        match self {
            Mechanism::Sha256 => Hmac::<Sha256>::new_from_slice(key)
                .expect(ANY)
                .chain_update(data)
                .finalize()
                .into_bytes()
                .to_vec(),
            Mechanism::Sha512 => Hmac::<Sha512>::new_from_slice(key)
                .expect(ANY)
                .chain_update(data)
                .finalize()
                .into_bytes()
                .to_vec(),
        }
    }
    /// Computes `SaltedPassword` with PBKDF2. Takes milliseconds.
    pub fn salted(self, password: &str, salt: &[u8], iterations: u32) -> Vec<u8> {
        let mut out = vec![0; self.hash(&[]).len()];
        match self {
            Mechanism::Sha256 => {
                pbkdf2::pbkdf2_hmac::<Sha256>(password.as_bytes(), salt, iterations, &mut out);
            }
            Mechanism::Sha512 => {
                pbkdf2::pbkdf2_hmac::<Sha512>(password.as_bytes(), salt, iterations, &mut out);
            }
        }
        out
    }
}

/// A delegation token's HMAC, derived as in Kafka from its id and the brokers' shared secret. Its
/// base64 form is the SCRAM password.
pub fn token_password(secret: &[u8], id: &str) -> Vec<u8> {
    Mechanism::Sha512.hmac(secret, id.as_bytes())
}

/// The password verifier that a server stores (Kafka's `ScramCredential`).
#[derive(Clone, PartialEq, Eq)]
pub struct Credential {
    pub salt: Vec<u8>,
    pub stored_key: Vec<u8>,
    pub server_key: Vec<u8>,
    pub iterations: u32,
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Credential({} iterations)", self.iterations)
    }
}

impl Credential {
    /// Takes milliseconds.
    pub fn from_password(
        mechanism: Mechanism,
        password: &str,
        salt: &[u8],
        iterations: u32,
    ) -> Credential {
        Self::from_salted_password(
            mechanism,
            &mechanism.salted(password, salt, iterations),
            salt,
            iterations,
        )
    }
    pub fn from_salted_password(
        mechanism: Mechanism,
        salted: &[u8],
        salt: &[u8],
        iterations: u32,
    ) -> Credential {
        Credential {
            salt: salt.to_vec(),
            stored_key: mechanism.hash(&mechanism.hmac(salted, b"Client Key")),
            server_key: mechanism.hmac(salted, b"Server Key"),
            iterations,
        }
    }
    /// A credential for an unknown user, derived from the server's `secret`. No password matches
    /// it.
    pub fn decoy(mechanism: Mechanism, user: &str, secret: &[u8]) -> Credential {
        let drawn = |what: &str| mechanism.hmac(secret, format!("{what} {user}").as_bytes());
        Credential {
            salt: drawn("salt")[..20].to_vec(),
            stored_key: drawn("stored"),
            server_key: drawn("server"),
            iterations: ITERATIONS_MIN,
        }
    }
    /// Takes milliseconds.
    pub fn verify_password(&self, mechanism: Mechanism, password: &str) -> bool {
        constant_time_eq(
            &Self::from_password(mechanism, password, &self.salt, self.iterations).stored_key,
            &self.stored_key,
        )
    }
}

fn text(bytes: &[u8]) -> Result<&str, &'static str> {
    if bytes.len() > MESSAGE_MAX {
        return Err("the SCRAM message is too long");
    }
    std::str::from_utf8(bytes).map_err(|_| "the SCRAM message is not valid UTF-8")
}

/// The value of the attribute that the next field must have.
fn field<'a>(fields: &mut std::str::Split<'a, char>, name: char) -> Result<&'a str, &'static str> {
    let next = fields.next().and_then(|f| f.strip_prefix(name)).and_then(|f| f.strip_prefix('='));
    next.ok_or("the SCRAM message lacks a required attribute")
}

fn escaped(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}
fn unescaped(name: &str) -> Result<String, &'static str> {
    let mut out = String::new();
    let mut parts = name.split('=');
    out.push_str(parts.next().unwrap_or_default());
    for part in parts {
        let (c, rest) = if let Some(rest) = part.strip_prefix("2C") {
            (',', rest)
        } else if let Some(rest) = part.strip_prefix("3D") {
            ('=', rest)
        } else {
            return Err("the SCRAM user name has an invalid escape sequence");
        };
        out.push(c);
        out.push_str(rest);
    }
    Ok(out)
}

/// The `client-first-message`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientFirst {
    pub user: String,
    /// The name is a delegation token's id.
    pub by_token: bool,
    nonce: String,
    bare: String,
    header: String,
}

impl ClientFirst {
    pub fn read(message: &[u8]) -> Result<ClientFirst, &'static str> {
        Self::read_with(message, None)
    }

    /// For a protocol that has named the user before, and so ignores the name in the message.
    pub fn read_for(user: &str, message: &[u8]) -> Result<ClientFirst, &'static str> {
        Ok(ClientFirst { by_token: false, ..Self::read_with(message, Some(user))? })
    }

    fn read_with(message: &[u8], user: Option<&str>) -> Result<ClientFirst, &'static str> {
        let text = text(message)?;
        let mut parts = text.splitn(3, ',');
        let (binding, authzid, bare) = match (parts.next(), parts.next(), parts.next()) {
            (Some(binding), Some(authzid), Some(bare)) => (binding, authzid, bare),
            _ => return Err("the first SCRAM message is incomplete"),
        };
        if !matches!(binding, "n" | "y") {
            return Err("channel binding is not supported");
        }
        let mut fields = bare.split(',');
        let named = field(&mut fields, 'n')?;
        let user = user.map_or_else(|| unescaped(named), |user| Ok(user.to_owned()))?;
        let nonce = field(&mut fields, 'r')?;
        if user.is_empty() || nonce.is_empty() {
            return Err("the SCRAM message has an empty user name or nonce");
        }
        if !authzid.is_empty()
            && authzid.strip_prefix("a=").map(unescaped) != Some(Ok(user.clone()))
        {
            return Err("the authorization id must match the user name");
        }
        let by_token = fields.any(|f| f.eq_ignore_ascii_case("tokenauth=true"));
        let header = format!("{binding},{authzid},");
        Ok(ClientFirst { user, by_token, nonce: nonce.to_owned(), bare: bare.to_owned(), header })
    }
}

/// The server side of an exchange, after the first message.
pub struct Server {
    mechanism: Mechanism,
    first: ClientFirst,
    credential: Credential,
    nonce: String,
    server_first: String,
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.mechanism.name(), self.first.user)
    }
}

impl Server {
    /// Returns the `server-first-message`. `random` must be fresh for each exchange.
    pub fn begin(
        mechanism: Mechanism,
        first: ClientFirst,
        credential: Credential,
        random: &[u8],
    ) -> (Server, Vec<u8>) {
        let nonce = format!("{}{}", first.nonce, BASE64.encode(random));
        let server_message =
            format!("r={nonce},s={},i={}", BASE64.encode(&credential.salt), credential.iterations);
        let message = server_message.clone().into_bytes();
        (Server { mechanism, first, credential, nonce, server_first: server_message }, message)
    }
    pub fn mechanism(&self) -> Mechanism {
        self.mechanism
    }
    pub fn user(&self) -> &str {
        &self.first.user
    }
    pub fn credential(&self) -> &Credential {
        &self.credential
    }
    pub fn by_token(&self) -> bool {
        self.first.by_token
    }
    /// Verifies the client's proof, and returns the `server-final-message`.
    pub fn finish(&self, message: &[u8]) -> Result<Vec<u8>, &'static str> {
        let text = text(message)?;
        let (without_proof, proof) =
            text.rsplit_once(",p=").ok_or("the final SCRAM message has no proof")?;
        let mut fields = without_proof.split(',');
        let binding = BASE64
            .decode(field(&mut fields, 'c')?.as_bytes())
            .map_err(|_| "the channel binding is not valid base64")?;
        if binding != self.first.header.as_bytes() {
            return Err("the client changed its channel binding during the exchange");
        }
        // librdkafka before 2.6.1 repeats its own nonce. The proof still covers the server's.
        let nonce = field(&mut fields, 'r')?;
        if nonce != self.nonce && nonce.strip_prefix(&self.first.nonce) != Some(&self.nonce) {
            return Err("the client's nonce does not match this exchange");
        }
        let proof = BASE64.decode(proof.as_bytes()).map_err(|_| "the proof is not valid base64")?;
        let auth_message = format!("{},{},{without_proof}", self.first.bare, self.server_first);
        let signature = self.mechanism.hmac(&self.credential.stored_key, auth_message.as_bytes());
        let key: Vec<u8> = signature.iter().zip(&proof).map(|(a, b)| a ^ b).collect();
        if proof.len() != signature.len()
            || !constant_time_eq(&self.mechanism.hash(&key), &self.credential.stored_key)
        {
            return Err("the password is wrong");
        }
        let signature = self.mechanism.hmac(&self.credential.server_key, auth_message.as_bytes());
        Ok(format!("v={}", BASE64.encode(&signature)).into_bytes())
    }
}

/// The client side of an exchange.
pub struct Client {
    mechanism: Mechanism,
    password: Secret,
    nonce: String,
    bare: String,
    /// The expected `server-final-message`.
    expected: Option<String>,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.mechanism.name())
    }
}

impl Client {
    /// Returns the `client-first-message`. `random` must be fresh for each exchange.
    pub fn begin(
        mechanism: Mechanism,
        user: &str,
        password: &str,
        random: &[u8],
    ) -> (Client, Vec<u8>) {
        Self::begin_as(mechanism, user, password, random, "")
    }
    /// The user is a delegation token's id.
    pub fn begin_by_token(
        mechanism: Mechanism,
        id: &str,
        password: &str,
        random: &[u8],
    ) -> (Client, Vec<u8>) {
        Self::begin_as(mechanism, id, password, random, ",tokenauth=true")
    }
    fn begin_as(
        mechanism: Mechanism,
        user: &str,
        password: &str,
        random: &[u8],
        more: &str,
    ) -> (Client, Vec<u8>) {
        let nonce = BASE64.encode(random);
        let bare = format!("n={},r={nonce}{more}", escaped(user));
        let message = format!("n,,{bare}").into_bytes();
        (
            Client {
                mechanism,
                password: Secret(password.to_owned()),
                nonce,
                bare,
                expected: None,
            },
            message,
        )
    }

    /// Returns the `client-final-message`, with the proof. Takes milliseconds.
    pub fn prove(&mut self, message: &[u8]) -> Result<Vec<u8>, String> {
        let text = text(message)?;
        let mut fields = text.split(',');
        let nonce = field(&mut fields, 'r')?;
        let salt = BASE64
            .decode(field(&mut fields, 's')?.as_bytes())
            .map_err(|_| "the salt is not valid base64")?;
        let iterations: u32 =
            field(&mut fields, 'i')?.parse().map_err(|_| "the iteration count is not a number")?;
        if !nonce.starts_with(&self.nonce) || nonce.len() == self.nonce.len() {
            return Err("the broker's nonce does not match this exchange".into());
        }
        if !(ITERATIONS_MIN..=ITERATIONS_MAX).contains(&iterations) {
            return Err(format!(
                "the broker requests {iterations} iterations; the allowed range is \
                 {ITERATIONS_MIN} to {ITERATIONS_MAX}"
            ));
        }
        let salted = self.mechanism.salted(&self.password.0, &salt, iterations);
        let key = self.mechanism.hmac(&salted, b"Client Key");
        let without_proof = format!("c=biws,r={nonce}");
        let auth_message = format!("{},{text},{without_proof}", self.bare);
        let signature = self.mechanism.hmac(&self.mechanism.hash(&key), auth_message.as_bytes());
        let proof: Vec<u8> = key.iter().zip(&signature).map(|(a, b)| a ^ b).collect();
        let server_key = self.mechanism.hmac(&salted, b"Server Key");
        self.expected = Some(format!(
            "v={}",
            BASE64.encode(&self.mechanism.hmac(&server_key, auth_message.as_bytes()))
        ));
        Ok(format!("{without_proof},p={}", BASE64.encode(&proof)).into_bytes())
    }

    /// Verifies the server's signature.
    pub fn finish(&self, message: &[u8]) -> Result<(), String> {
        let text = text(message)?;
        if let Some(reason) = text.strip_prefix("e=") {
            return Err(format!(
                "the broker rejected authentication: {}",
                reason.chars().filter(|c| !c.is_control()).take(200).collect::<String>()
            ));
        }
        let server_message = text.split(',').next().unwrap_or_default();
        match &self.expected {
            Some(expected) if constant_time_eq(expected.as_bytes(), server_message.as_bytes()) => {
                Ok(())
            }
            _ => {
                Err("the broker's SCRAM signature is invalid: the server may be impersonating the \
                 broker"
                    .into())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 7677, section 3.
    #[test]
    fn the_example_of_the_standard() {
        let salt = BASE64.decode(b"W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
        let m = Mechanism::Sha256;
        let mut client = Client {
            mechanism: m,
            password: Secret("pencil".into()),
            nonce: "rOprNGfwEbeRWgbNEkqO".into(),
            bare: "n=user,r=rOprNGfwEbeRWgbNEkqO".into(),
            expected: None,
        };
        let first = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        let last = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
        assert_eq!(client.prove(first.as_bytes()).unwrap(), last.as_bytes());
        client.finish(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=").unwrap();
        assert!(client.finish(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G5=").is_err());
        let server = Server {
            mechanism: m,
            first: ClientFirst::read(b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO").unwrap(),
            credential: Credential::from_password(m, "pencil", &salt, 4096),
            nonce: "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0".into(),
            server_first: first.into(),
        };
        assert_eq!(
            server.finish(last.as_bytes()).unwrap(),
            b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="
        );
    }

    fn log_in(
        m: Mechanism,
        user: &str,
        password: &str,
        credential: Credential,
    ) -> Result<(), String> {
        let (mut client, first) = Client::begin(m, user, password, &[1; 24]);
        let first = ClientFirst::read(&first)?;
        assert_eq!((first.user.as_str(), first.by_token), (user, false));
        let (server, server_message) = Server::begin(m, first, credential, &[2; 24]);
        let last = server.finish(&client.prove(&server_message)?)?;
        client.finish(&last)
    }

    #[test]
    fn only_the_correct_password_authenticates() {
        for m in Mechanism::ALL {
            let credential = Credential::from_password(m, "pass,=word", b"salt", 4096);
            log_in(m, "a=n,n", "pass,=word", credential.clone()).unwrap();
            assert!(log_in(m, "a=n,n", "password", credential.clone()).is_err());
            assert!(
                credential.verify_password(m, "pass,=word") && !credential.verify_password(m, "x")
            );
            let unknown_user = Credential::decoy(m, "bob", b"secret");
            assert_eq!(
                unknown_user,
                Credential::decoy(m, "bob", b"secret"),
                "else asking twice would tell"
            );
            assert!(log_in(m, "bob", "x", unknown_user).is_err());
        }
    }

    #[test]
    fn nothing_of_an_exchange_can_be_changed() {
        let m = Mechanism::Sha256;
        let (mut client, first) = Client::begin(m, "ann", "x", &[1; 24]);
        let (server, server_message) = Server::begin(
            m,
            ClientFirst::read(&first).unwrap(),
            Credential::from_password(m, "x", b"salt", 4096),
            &[2; 24],
        );
        let last = String::from_utf8(client.prove(&server_message).unwrap()).unwrap();
        assert!(server.finish(last.as_bytes()).is_ok());

        let swap = |from: &str, to: &str| server.finish(last.replacen(from, to, 1).as_bytes());
        assert!(swap("c=biws", "c=eSws").is_err());
        assert!(swap("r=", "r=x").is_err());
        assert!(swap(",p=", ",p=AAAA").is_err());
        assert!(swap(",p=", ",q=").is_err());
        for n in 0..last.len() {
            assert!(server.finish(&last.as_bytes()[..n]).is_err(), "{n}");
        }

        let server_message = String::from_utf8(server_message).unwrap();
        for (from, to) in [
            ("i=4096", "i=4095"),
            ("i=4096", "i=2147483647"),
            ("i=4096", "i=-1"),
            ("r=", "r=x"),
            ("s=", "s=?"),
        ] {
            assert!(
                client.prove(server_message.replacen(from, to, 1).as_bytes()).is_err(),
                "{from} {to}"
            );
        }

        for bad in [
            &b""[..],
            b"n,,",
            b"p=tls-unique,,n=a,r=b",
            b"n,a=bob,n=ann,r=b",
            b"n,,n=a=b,r=c",
            b"n,,r=b,n=a",
            b"\xff",
        ] {
            assert!(ClientFirst::read(bad).is_err(), "{bad:?}");
        }

        assert!(ClientFirst::read(b"n,,n=id,r=b,tokenauth=true").unwrap().by_token);
        assert!(
            ClientFirst::read(&Client::begin_by_token(m, "id", "x", &[1; 24]).1).unwrap().by_token
        );
    }
}
