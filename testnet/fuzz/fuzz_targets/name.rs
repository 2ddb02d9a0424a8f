//! User-chosen names in URLs and settings: an accepted name is unchanged and contains no NUL.
#![no_main]

use protocol_base::topology::Zone;
use protocol_metadata::metadata::{
    BucketName, DisplayName, Label, LockName, ObjectKey, S3AccessKey, UserName,
};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let Ok(text) = core::str::from_utf8(input) else { return };
    let accepted = [
        BucketName::new(text).ok().map(String::from),
        ObjectKey::new(text).ok().map(String::from),
        UserName::new(text).ok().map(String::from),
        LockName::new(text).ok().map(String::from),
        DisplayName::new(text).ok().map(String::from),
        Label::new(text).ok().map(String::from),
        S3AccessKey::parse(text).map(|key| key.to_string()),
        Zone::new(text).map(|zone| zone.name().to_owned()),
    ];
    for name in accepted.into_iter().flatten() {
        assert_eq!(name, text);
        assert!(!name.contains('\0'));
    }
});
