//! Decrypts a PKCS#8 private key: PBES2, or a PKCS#12 scheme such as PBE-SHA1-3DES.

use super::x509::der;
use p12_keystore::Pkcs12Archive;
use pkcs8::{EncryptedPrivateKeyInfoRef, ObjectIdentifier};

const PKCS7_DATA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.7.1");
const KEY_BAG: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.10.1.2");

pub(super) fn decrypt(encrypted: &[u8], password: &str) -> Result<Vec<u8>, String> {
    if let Ok(info) = EncryptedPrivateKeyInfoRef::try_from(encrypted)
        && info.encryption_algorithm.pbes2().is_some()
    {
        let wrong = "its key cannot be decrypted: the password is wrong (ssl.key.password)";
        return Ok(info.decrypt(password).map_err(|_| wrong)?.as_bytes().to_vec());
    }
    let archive = Pkcs12Archive::from_pkcs12(&as_keystore(encrypted), password).ok();
    archive.and_then(|archive| Some(archive.keys.first()?.key.as_der().to_vec())).ok_or_else(|| {
        "its key cannot be decrypted: ssl.key.password is wrong, or the cipher is neither AES nor \
         3DES. Convert it: openssl pkcs8 -topk8 -v2 aes256 -provider legacy -provider default -in \
         OLD.pem -out NEW.pem"
            .to_owned()
    })
}

/// A PFX (RFC 7292) with only this key: the library offers the PKCS#12 schemes for keystores only.
fn as_keystore(key: &[u8]) -> Vec<u8> {
    let (integer, octets, oid, sequence, explicit) = (0x02, 0x04, 0x06, 0x30, 0xa0);
    let typed = |id: ObjectIdentifier, value: &[u8]| {
        der(sequence, &[der(oid, id.as_bytes()), der(explicit, value)].concat())
    };
    let list = |item: &[u8]| typed(PKCS7_DATA, &der(octets, &der(sequence, item)));
    der(sequence, &[der(integer, &[3]), list(&list(&typed(KEY_BAG, key)))].concat())
}
