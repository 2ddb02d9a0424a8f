//! Validates an ID token, and reads a person's name and groups from its claims.

use std::collections::BTreeSet;

use protocol_base::limits::USER_NAME_BYTES_MAX;
use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::metadata::accounts::clean_display_name;
use protocol_metadata::metadata::accounts::oidc::{
    ClaimDetails, GroupsClaim, OidcProvider, is_provider_text, summary_of,
};
use serde_json::{Value, json};
use unicode_normalization::UnicodeNormalization as _;

use super::rejected_token;
use super::signature::verified_payload;

/// How far the provider's clock may differ from the peer's, in seconds.
const CLOCK_SKEW_S: f64 = 60.0;

/// What the provider has said about a person.
#[derive(Debug)]
pub struct VerifiedClaims<'a> {
    provider: &'a OidcProvider,
    token: Value,
    /// The response of the UserInfo endpoint, or null.
    user_info: Value,
}

impl<'a> VerifiedClaims<'a> {
    /// Validates an ID token against the provider's key set and the sign-in's nonce.
    ///
    /// # Errors
    /// [`Kind::Denied`], with the check that failed.
    pub fn of_token(
        provider: &'a OidcProvider,
        id_token: &str,
        key_set: &[u8],
        nonce: &str,
        now: WallTime,
    ) -> Result<Self, Fault> {
        let claims = Self::verify(provider, id_token, key_set, now)?;
        if claims.token["nonce"] != nonce {
            return Err(rejected_token("it has the wrong nonce"));
        }
        Ok(claims)
    }

    /// Validates the response to the refresh token of `subject`, which may lack an ID token.
    pub fn of_renewal(
        provider: &'a OidcProvider,
        id_token: Option<&str>,
        key_set: &[u8],
        subject: &str,
        now: WallTime,
    ) -> Result<Self, Fault> {
        let Some(id_token) = id_token else {
            return Ok(Self { provider, token: json!({ "sub": subject }), user_info: Value::Null });
        };
        let claims = Self::verify(provider, id_token, key_set, now)?;
        if claims.subject() != subject {
            return Err(rejected_token("it is about another subject"));
        }
        Ok(claims)
    }

    fn verify(
        provider: &'a OidcProvider,
        id_token: &str,
        key_set: &[u8],
        now: WallTime,
    ) -> Result<Self, Fault> {
        let token = verified_payload(id_token, key_set)?;
        let is_client = |value: &Value| value.as_str() == Some(provider.client_id.as_str());
        let audiences = as_list(&token["aud"]);
        // A token for several audiences must name the one that requested it.
        let is_for_client = audiences.iter().any(is_client)
            && token.get("azp").map_or(audiences.len() == 1, is_client);
        let now_s = now.as_unix_millis() as f64 / 1000.0;
        let is_unexpired = token["exp"].as_f64().is_some_and(|end| now_s < end + CLOCK_SKEW_S);
        let has_begun =
            |start: &Value| start.as_f64().is_some_and(|start| start <= now_s + CLOCK_SKEW_S);
        let checks = [
            (token["iss"] == provider.issuer, "it has the wrong issuer"),
            (is_for_client, "it has the wrong audience"),
            (is_unexpired, "it has expired; check the clocks"),
            (token.get("nbf").is_none_or(has_begun), "it is not valid yet; check the clocks"),
            (token["sub"].as_str().is_some_and(is_provider_text), "it has no valid subject"),
        ];
        match checks.into_iter().find(|(holds, _)| !holds) {
            Some((_, reason)) => Err(rejected_token(reason)),
            None => Ok(Self { provider, token, user_info: Value::Null }),
        }
    }

    /// Returns whether a configured claim is missing. Some providers put it only in the UserInfo.
    #[must_use]
    pub fn is_incomplete(&self) -> bool {
        let uses_groups = self.provider.relevant_groups().next().is_some();
        self.claim(&self.provider.name_claim).is_none()
            || (uses_groups && self.claim(&self.provider.groups_claim).is_none())
    }

    /// Adds the response of the UserInfo endpoint. The ID token's claims take precedence.
    ///
    /// # Errors
    /// [`Kind::Denied`] unless it is a JSON object about the same subject.
    pub fn add_user_info(&mut self, document: &[u8]) -> Result<(), Fault> {
        let user_info: Value = serde_json::from_slice(document).unwrap_or_default();
        if user_info["sub"] != self.token["sub"] {
            let detail = "the provider's UserInfo is not plain JSON about the ID token's subject";
            return Err(Fault::new(Kind::Denied, detail));
        }
        self.user_info = user_info;
        Ok(())
    }

    /// Returns the issuer's permanent identifier for the person.
    #[must_use]
    pub fn subject(&self) -> &str {
        self.token["sub"].as_str().unwrap_or_default()
    }

    /// Returns a valid user name that resembles the person's name or email address.
    #[must_use]
    pub fn preferred_name(&self) -> String {
        [self.provider.name_claim.as_str(), "email"]
            .into_iter()
            .find_map(|claim| user_name_like(self.claim(claim)?.as_str()?))
            .unwrap_or_else(|| "user".to_owned())
    }

    /// Returns those of the person's groups that the provider's settings mention.
    #[must_use]
    pub fn groups(&self) -> BTreeSet<String> {
        let listed = self.claim(&self.provider.groups_claim).map(as_list).unwrap_or_default();
        let held: BTreeSet<&str> = listed.iter().filter_map(Value::as_str).collect();
        self.provider
            .relevant_groups()
            .filter(|group| held.contains(group.as_str()))
            .cloned()
            .collect()
    }

    /// Returns the display name, and describes which claims and groups arrived.
    #[must_use]
    pub fn details(&self) -> ClaimDetails {
        let name = &self.provider.groups_claim;
        let is_withheld = self.claim("_claim_names").is_some_and(|it| it.get(name).is_some())
            || (name == "groups" && self.claim("hasgroups").is_some());
        let (groups_claim, summary) = match self.claim(name) {
            Some(groups) => (GroupsClaim::Present, format!("the claim {name:?} is {groups}")),
            None if is_withheld => (
                GroupsClaim::Withheld,
                format!("the provider withheld the claim {name:?}, as it does for too many groups"),
            ),
            None => {
                let documents =
                    [&self.token, &self.user_info].into_iter().filter_map(Value::as_object);
                let sent: BTreeSet<&String> = documents.flat_map(|claims| claims.keys()).collect();
                (GroupsClaim::Absent, format!("there is no claim {name:?} among {}", json!(sent)))
            }
        };
        let display_name = clean_display_name(&self.display_name().unwrap_or_default());
        ClaimDetails { groups_claim, display_name, summary: summary_of(&summary) }
    }

    /// Returns whether the provider sent the name claim, a display name or an email address.
    #[must_use]
    pub fn has_profile(&self) -> bool {
        // The subject is in every response, so it proves nothing as a name claim.
        let names = [self.provider.name_claim.as_str(), "email"];
        names.into_iter().any(|name| name != "sub" && self.text(name).is_some())
            || self.display_name().is_some()
    }

    fn text(&self, name: &str) -> Option<&str> {
        self.claim(name)?.as_str().filter(|text| !text.trim().is_empty())
    }

    fn display_name(&self) -> Option<String> {
        let text = |name: &str| self.text(name);
        let parts = ["given_name", "family_name"].into_iter().filter_map(text);
        let joined = Some(parts.collect::<Vec<_>>().join(" ")).filter(|it| !it.is_empty());
        // A name that a user name cannot spell is better than none.
        let login = text(&self.provider.name_claim).filter(|it| !it.is_ascii() || it.contains(' '));
        text("name").map(str::to_owned).or(joined).or(login.map(str::to_owned))
    }

    /// Finds a claim by its exact name, or else by a path such as `realm_access.roles`.
    fn claim(&self, name: &str) -> Option<&Value> {
        [&self.token, &self.user_info].into_iter().find_map(|claims| {
            claims
                .get(name)
                .or_else(|| name.split('.').try_fold(claims, |value, key| value.get(key)))
        })
    }
}

/// Reads a claim that is either an array or a single value.
fn as_list(claim: &Value) -> &[Value] {
    claim.as_array().map_or(core::slice::from_ref(claim), Vec::as_slice)
}

fn user_name_like(text: &str) -> Option<String> {
    let local_part = text.split('@').next().unwrap_or_default().trim().replace(' ', "-");
    let name: String = local_part
        .nfd()
        .skip_while(|character| !character.is_ascii_alphanumeric())
        .filter(|character| character.is_ascii_alphanumeric() || "._-".contains(*character))
        .take(USER_NAME_BYTES_MAX)
        .collect();
    (!name.is_empty()).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::user_name_like;

    #[test]
    fn any_text_gives_a_valid_user_name_or_none() {
        for (text, expected) in [
            ("ann.lee@example.net", Some("ann.lee")),
            (" Ann Lee ", Some("Ann-Lee")),
            ("--<b>x\n/", Some("bx")),
            ("Özgür", Some("Ozgur")),
            ("..", None),
            ("山田 花子", None),
        ] {
            assert_eq!(user_name_like(text).as_deref(), expected, "{text}");
        }
        assert_eq!(user_name_like(&"a".repeat(500)), Some("a".repeat(64)));
    }
}
