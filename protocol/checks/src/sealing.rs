//! Checks of the encrypted formats. Each may accept only its one valid input.

use bytes::Bytes;
use protocol_base::sealing::{
    BackupDecryptor, BackupEncryptor, Cipher, DataKey, DecryptError, Secret,
};

const DATA_KEY: DataKey = DataKey::from_bytes([1; 32]);

fn secret() -> Secret {
    Secret::parse(&[2; 32]).expect("it has 32 bytes")
}

pub fn wrapped_keys() -> Vec<Vec<u8>> {
    vec![DATA_KEY.wrap(&secret(), [3; 32])]
}

pub fn values() -> Vec<Vec<u8>> {
    vec![Cipher::new(DATA_KEY, [4; 16]).seal_value("table", b"key", b"value").into()]
}

pub fn backups() -> Vec<Vec<u8>> {
    let encryptors = [
        BackupEncryptor::with_secret(&secret(), [5; 32]),
        BackupEncryptor::with_data_key(&DATA_KEY, [5; 32]),
    ];
    encryptors.map(|mut encryptor| [encryptor.push(b"rows"), encryptor.finish()].concat()).into()
}

/// A final line break does not change a secret.
pub fn check_secret(input: &[u8]) -> bool {
    let Ok(secret) = Secret::parse(input) else { return false };
    let extended = Secret::parse(&[input, b"\n"].concat());
    assert!(extended == Ok(secret) || input.len() as u64 == Secret::FILE_BYTES_MAX);
    true
}

pub fn check_wrapped_key(input: &[u8]) -> bool {
    let Ok(key) = DataKey::from_wrapped(input, &secret()) else { return false };
    assert!(key == DATA_KEY && wrapped_keys() == [input]);
    true
}

pub fn check_value(input: &[u8]) -> bool {
    let opened =
        Cipher::new(DATA_KEY, [0; 16]).open_value("table", b"key", Bytes::copy_from_slice(input));
    let Some(value) = opened else { return false };
    assert!(value == "value" && values() == [input]);
    true
}

/// The result does not depend on how the input is split.
pub fn check_backup(input: &[u8]) -> bool {
    let decrypt = |step: usize| -> Result<Vec<u8>, DecryptError> {
        let (mut decryptor, mut plain) =
            (BackupDecryptor::new(Some(secret()), Some(DATA_KEY)), Vec::new());
        for part in input.chunks(step) {
            plain.extend(decryptor.push(part)?);
        }
        plain.extend(decryptor.finish()?);
        Ok(plain)
    };
    let whole = decrypt(usize::MAX);
    assert_eq!(decrypt(7), whole);
    let Ok(plain) = whole else { return false };
    assert!(plain == b"rows" && backups().iter().any(|valid| valid == input));
    true
}
