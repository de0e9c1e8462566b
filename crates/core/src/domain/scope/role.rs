//! Classifies a header, a cookie or a claim by its name.
//!
//! Only the names that are listed here count as known. No stored id and no receipt depends on these lists.

use http::HeaderName;

use super::Identity;

/// What a part of a request says about its sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// A certificate, or a claim that names its owner. The caller can't choose it.
    Verified,
    /// A well-known secret that never changes: an API key, or the id of a session.
    ConstantSecret,
    /// The token of a login, which its client may renew.
    Login,
    /// Names a user, a tenant or an account. It stays the same, but anybody may be able to send it.
    Account,
    /// Can be new in each try, like a signature or a CSRF token.
    PerTry,
    Unknown,
}

/// The usual names of API keys end with one of these.
const API_KEYS: [&str; 5] = ["apikey", "apisecret", "clientsecret", "secretkey", "subscriptionkey"];

/// With one of these, such a name is that of a key that others know, or that expires.
const NO_API_KEYS: [&str; 8] =
    ["csrf", "ephemeral", "idempot", "public", "publishable", "rolling", "temp", "xsrf"];

/// Django, PHP, Java's servlets, ASP.NET and express-session keep the value of these cookies for a whole login.
const SESSION_IDS: [&str; 5] =
    ["asp.net_sessionid", "connect.sid", "jsessionid", "phpsessid", "sessionid"];

/// The name of an account's header ends with one of these, and maybe with one of [`ID_WORDS`].
const ACCOUNTS: [&str; 16] = [
    "account",
    "behalfof",
    "business",
    "company",
    "entity",
    "installationtarget",
    "merchant",
    "org",
    "organisation",
    "organization",
    "project",
    "realm",
    "shop",
    "stripecontext",
    "tenant",
    "workspace",
];

/// The same for the header of a user.
const USERS: [&str; 13] = [
    "buyer",
    "consumer",
    "customer",
    "email",
    "member",
    "partner",
    "payer",
    "principal",
    "psu",
    "seller",
    "store",
    "team",
    "user",
];

const ID_WORDS: [&str; 15] = [
    "code",
    "customid",
    "domain",
    "guid",
    "id",
    "identifier",
    "key",
    "login",
    "name",
    "no",
    "number",
    "ref",
    "sid",
    "slug",
    "uuid",
];

/// The same for the header of a login.
const LOGINS: [&str; 9] = [
    "assertion",
    "auth",
    "authentication",
    "authorization",
    "bearer",
    "jwt",
    "oidcdata",
    "session",
    "token",
];

/// These name a user, too, but with a token or with its claims.
const IDENTITIES: [&str; 3] = ["identity", "principal", "userinfo"];

/// Parts of the names of headers that can be new in each try: proofs, the tokens of forms and payments, and those
/// of services against bots and fraud.
#[rustfmt::skip]
const PER_TRY: &[&str] = &[
    "2fa", "altcha", "antiforgery", "appcheck", "arkose", "attest", "authenticity", "bottoken", "captcha",
    "cardtoken", "castle", "challenge", "clienttoken", "cookie", "correlation", "csrf", "datadome", "device",
    "dpop", "formtoken", "forter", "fraud", "geetest", "hmac", "idempot", "integrity", "kasada", "messageauth",
    "mfa", "nonce", "onetime", "otp", "paymenttoken", "proof", "pxauth", "replay", "requestid", "requesttoken",
    "retry", "risk", "signature", "signtoken", "singleuse", "tfatoken", "trace", "transactiontoken",
    "turnstile", "txntoken", "vercel", "verification", "waftoken", "xsrf",
];

/// Parts of the names of headers whose credential is usually short-lived.
const RENEWED: [&str; 10] = [
    "assertion",
    "authorization",
    "bearer",
    "cookie",
    "dpop",
    "jwt",
    "oidc-data",
    "session",
    "signature",
    "token",
];

/// These describe a token, and not whose it is.
const COMMON_CLAIMS: [&str; 9] =
    ["iss", "aud", "typ", "ver", "token_type", "token_use", "scope", "scp", "active"];

// === impl Role ===

impl Role {
    pub fn of_header(header: &HeaderName) -> Self {
        let name = header.as_str();
        let plain = plain(name);
        let ends_with = |ends: &[&str]| ends.iter().any(|end| plain.ends_with(end));
        let has = |parts: &[&str]| parts.iter().any(|part| plain.contains(part));
        if ends_with(&IDENTITIES) && !has(PER_TRY) {
            Self::Login
        } else if is_id_of(&plain, &ACCOUNTS) || is_id_of(&plain, &USERS) || plain == "xuid" {
            Self::Account
        } else if has(PER_TRY) {
            Self::PerTry
        } else if ends_with(&API_KEYS) && has_renewed_word(name) {
            Self::Login
        } else if ends_with(&API_KEYS) && !has(&NO_API_KEYS) {
            Self::ConstantSecret
        } else if is_id_of(&plain, &LOGINS) {
            Self::Login
        } else {
            Self::Unknown
        }
    }

    /// Whether most requests have this header, which says nothing about its sender. That is much quicker to see
    /// than a role.
    #[inline]
    pub fn is_usual(header: &HeaderName) -> bool {
        let name = header.as_str();
        matches!(
            name,
            "accept"
                | "accept-encoding"
                | "accept-language"
                | "cache-control"
                | "content-length"
                | "content-type"
                | "forwarded"
                | "host"
                | "idempotency-key"
                | "origin"
                | "priority"
                | "referer"
                | "traceparent"
                | "user-agent"
                | "via"
                | "x-forwarded-for"
                | "x-forwarded-host"
                | "x-forwarded-port"
                | "x-forwarded-proto"
                | "x-real-ip"
                | "x-request-id"
        ) || name.starts_with("sec-")
    }

    /// Whether a header of this name chooses one of several accounts of a caller.
    pub fn chooses_account(header: &str) -> bool {
        let plain = plain(&header.to_ascii_lowercase());
        // `X-Merchant-Key` is rather a credential.
        !plain.ends_with("key") && is_id_of(&plain, &ACCOUNTS)
    }
}

// === impl Identity ===

impl Identity {
    pub fn role(&self) -> Role {
        match self {
            Self::Header(name) => Role::of_header(name),
            Self::Cookie(cookie) if is_session_id(cookie.name()) => Role::ConstantSecret,
            Self::Cookie(_) if self.is_credential() => Role::Login,
            Self::Cookie(_) => Role::Unknown,
            Self::Claim(_) if self.claim().is_some_and(is_common) => Role::Unknown,
            Self::Claim(_) | Self::Certificate(_) => Role::Verified,
        }
    }

    /// Whether this is known as a credential that clients renew.
    pub fn is_renewed(&self) -> bool {
        match self {
            Self::Header(name) => has_renewed_word(name.as_str()),
            Self::Cookie(cookie) => {
                let name = cookie.name().to_ascii_lowercase();
                // Rails, Laravel and Flask give such a cookie a new value with each response.
                let is_rewritten = name.split(['_', '-', '.']).next_back() == Some("session");
                is_rewritten || name.contains("token") || name.contains("jwt")
            }
            Self::Claim(_) | Self::Certificate(_) => false,
        }
    }

    /// Whether this ends with a login at the latest.
    pub fn is_short_lived(&self) -> bool {
        match self {
            Self::Header(_) => self.is_renewed(),
            Self::Cookie(_) => true,
            Self::Claim(text) => has_renewed_word(text) || self.claim() == Some("sid"),
            Self::Certificate(_) => false,
        }
    }
}

/// Makes one name of `x-tenant-id`, `x_tenant_id`, `x-tenantid` and `x-tenant-id-v2`.
fn plain(name: &str) -> String {
    let without_number = name.trim_end_matches(|it: char| it.is_ascii_digit());
    without_number.strip_suffix("-v").unwrap_or(name).replace(['-', '_', '.'], "")
}

/// Whether a [`plain`] name ends with one of these `things`, and maybe with one of [`ID_WORDS`].
fn is_id_of(name: &str, things: &[&str]) -> bool {
    let mut stems = ID_WORDS.iter().filter_map(|word| name.strip_suffix(word)).chain([name]);
    stems.any(|stem| things.iter().any(|thing| stem.ends_with(thing)))
}

fn has_renewed_word(name: &str) -> bool {
    RENEWED.iter().any(|word| name.contains(word))
}

fn is_session_id(cookie: &str) -> bool {
    let prefixes = ["__Host-", "__Secure-"];
    let name = prefixes.iter().find_map(|prefix| cookie.strip_prefix(prefix)).unwrap_or(cookie);
    SESSION_IDS.iter().any(|known| known.eq_ignore_ascii_case(name))
}

fn is_common(claim: &str) -> bool {
    let first = claim.strip_prefix('/').and_then(|steps| steps.split('/').next());
    COMMON_CLAIMS.contains(&first.unwrap_or(claim))
}

#[cfg(test)]
mod tests {
    use super::{super::Cookie, *};

    #[test]
    fn only_a_known_name_has_a_role() {
        let constant = "X-Api-Key apikey X_API_KEY X-Goog-Api-Key Ocp-Apim-Subscription-Key \
            X-Client-Secret cookie:sessionid cookie:PHPSESSID cookie:__Host-sessionid";
        let logins = "Authorization X-Auth X-Auth-Token PRIVATE-TOKEN X-SessionId X-User-Token \
            X-Auth-Request-Access-Token X-Auth-Token-V2 X-Session-Api-Key X-Jwt-Identity X-Userinfo \
            Cf-Access-Jwt-Assertion X-MS-CLIENT-PRINCIPAL cookie:appSession cookie:sid cookie:.AspNetCore.Cookies";
        let accounts = "X-Tenant-Id X-TenantId X-Tenant-Key Stripe-Account X-Forwarded-User \
            X-User-Email X-Org-Slug Private-Merchant-Id X-Shopify-Shop-Domain X-Session-User \
            X-Forwarded-Email PSU-ID X-Uid X-Account-Sid X-Root-Project-Id X-Signed-In-User";
        let per_try = "Cookie DPoP X-CSRF-Token X_XSRF_TOKEN X-Recaptcha-Token X-Auth-Nonce \
            X-Auth-Signature RequestVerificationToken X-Merchant-Request-Id X-Amzn-Trace-Id \
            CF-Turnstile-Token Idempotency-Token X-Geetest-Token X-Px-Authorization Txn-Token";
        let unknown = "User-Agent X-User-Agent X-Auth-Timestamp X-Publishable-Api-Key X-App-Key \
            X-Api-Key-Id X-Message-Uuid cookie:user_id";
        for (names, expected) in [
            (constant, Role::ConstantSecret),
            (logins, Role::Login),
            (accounts, Role::Account),
            (per_try, Role::PerTry),
            (unknown, Role::Unknown),
        ] {
            for name in names.split_whitespace() {
                let header = || Identity::Header(name.parse().unwrap());
                let identity = Cookie::parse(name).map_or_else(header, Identity::Cookie);
                assert_eq!(identity.role(), expected, "{name}");
            }
        }
    }
}
