// The JSON documents for single sign-on.

export interface OidcOffer {
  label: string | null;
  url: string | null;
}

export interface GroupMapping {
  provider_group: string;
  group: string;
}

export interface OidcProvider {
  issuer: string;
  client_id: string;
  has_client_secret: boolean;
  label: string;
  scopes: string;
  ask_consent: boolean;
  name_claim: string;
  groups_claim: string;
  mappings: GroupMapping[];
  required_group: string | null;
  lifetime_ms: number;
  ca_cert: string | null;
  default_quota_bytes: number | null;
}

export type ProviderChanges = Partial<
  Omit<OidcProvider, "has_client_secret"> & { client_secret: string; discover_scopes: boolean }
>;

export interface OidcSettings {
  provider: OidcProvider | null;
  redirect_uri: string | null;
  last_refusal: { time: string; detail: string } | null;
  warnings: { message: string; remedy: string }[];
}

export interface OidcIdentity {
  issuer: string;
  subject: string;
  current: boolean;
  expires: string;
  renews: boolean;
  renewal_error: string | null;
  can_link: boolean;
}
