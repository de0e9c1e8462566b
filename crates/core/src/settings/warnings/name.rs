//! The names of the warnings. A file can allow a warning by its name.

/// Defines [`Name`] from its table.
macro_rules! names {
    ($($name:ident $text:literal $about:literal)+) => {
        /// The name of a warning, which is printed in brackets after its text.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Name {
            $(#[doc = $about] $name,)+
        }

        impl Name {
            /// Every name, in the order of the table.
            pub const ALL: &[Self] = &[$(Self::$name),+];

            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$name => $text,)+
                }
            }
        }
    };
}

names! {
    // name                 text                      when
    AdminWithoutTls         "admin-without-tls"       "The tokens of operators travel to the admin address in clear text."
    AdminWithoutToken       "admin-without-token"     "Anyone who reaches the admin address can release keys."
    AuthorizationNotCompared "authorization-not-compared" "Users who share an API key can get each other's responses."
    BasePathTwice           "base-path-twice"         "The path of a route begins with the base path of its upstream."
    BodyNotCompared         "body-not-compared"       "A retry can have another body than the first request."
    CertificateExpires      "certificate-expires"     "A certificate expires soon, or has expired."
    CertificateHost         "certificate-host"        "The certificate for clients doesn't name the host of a route."
    CertificateCrl          "certificate-crl"         "A certificate revocation list can't be used."
    DrainTimeout            "drain-timeout"           "A shutdown can abort running requests."
    FingerprintsGuessable   "fingerprints-guessable"  "Responses are encrypted, but anyone who can read the ledger can test guesses about requests."
    FormMethod              "form-method"             "A route for a browser's form protects PUT, PATCH or DELETE, but the form arrives as a POST."
    IgnoreUnused            "ignore-unused"           "An item of `fingerprint.ignore` has no effect."
    InvisibleCharacter      "invisible-character"     "A setting has an invisible character. In a name or a pointer, this is an error, unless you allow it."
    JwksUnusable            "jwks-unusable"           "The file of `jwks` has no key that can check a signature."
    KeylessBytes            "keyless-bytes"           "`keyless` compares bytes by default, so a retry runs again if its JSON has another order or spacing."
    KeylessCsrf             "keyless-csrf"            "`keyless` ignores a CSRF token, so a buyer's next form can get the response to an earlier one."
    KeylessGraphql          "keyless-graphql"         "`keyless` replays queries, and takes the payments of two baskets for one."
    KeylessNone             "keyless-none"            "A route has ended the protection of requests without a key."
    KeylessScope            "keyless-scope"           "Equal requests of two customers can become one, because the scope may not name the payer."
    KeyLogged               "key-logged"              "A key in `X-Request-Id` is logged despite `log.keys: hashed`."
    KeyRedirect             "key-redirect"            "A redirect can drop an optional key from the query, so that each retry runs."
    LedgerAuth              "ledger-auth"             "Others can read and change the keys in Redis or etcd."
    LedgerEmbedded          "ledger-embedded"         "The ledger serves only one gateway."
    LedgerMemory            "ledger-memory"           "A restart forgets all keys."
    LedgerTemporary         "ledger-temporary"        "A reboot can delete the ledger file."
    LedgerTrust             "ledger-trust"            "A failover that loses writes can go unnoticed."
    LedgerUnchecked         "ledger-unchecked"        "Redis may lose keys in a crash, or evict them."
    LedgerWithoutTls        "ledger-without-tls"      "Stored responses travel to PostgreSQL, Redis or etcd in clear text."
    LongRequest             "long-request"            "A request can take more than 10 minutes."
    LongWait                "long-wait"               "A retry can wait longer than most clients do."
    MethodLiteral           "method-literal"          "A method such as `purge` or `*` is compared literally."
    ModeBypass              "mode-bypass"             "A route forwards all requests, so even stored keys run again."
    ModeRetire              "mode-retire"             "A route stores no new keys, so their retries run again."
    NamespaceMissing        "namespace-missing"       "The name of a route is a part of its keys."
    NamespaceShared         "namespace-shared"        "Two routes with one namespace find keys or callers in other headers."
    OptionalClaim           "optional-claim"          "A request without a token gets 401, although each claim of the scope is optional."
    OrderRecords            "order-records"           "Nobody can release the stored response of an order, because the ledger has a record store."
    OrderScope              "order-scope"             "An order can be paid again with another token or cookie."
    PathId                  "path-id"                 "The path of a protected route seems to contain the id of one order, so other orders can be paid twice."
    PathPattern             "path-pattern"            "A `path_prefix`, or the fixed text of a `path`, looks like a pattern, such as `/[id]`, but is compared literally."
    PgSslMode               "pgsslmode"               "The variable `PGSSLMODE` asks for more than the file, and has no effect."
    PlainReference          "plain-reference"         "A value has `$NAME` without braces."
    ProbeReleases           "probe-releases"          "`release_after` can run a payment twice if the API is slower than that, or its search misses it."
    ProxyHeaders            "proxy-headers"           "`proxy_headers` has no effect without `trusted_proxies`."
    ReceiptsGuessable       "receipts-guessable"      "Anyone who reads the API's receipts can test guesses about keys and credentials."
    RecipeOutdated          "recipe-outdated"         "A route to Stripe, Square or PayPal blocks good calls, unlike the provider's recipe."
    RecordsWithoutTls       "records-without-tls"     "Stored responses travel to PostgreSQL in clear text."
    ReferenceSensitive      "reference-sensitive"     "A reference looks like card data or a credential."
    ResponsesRelease        "responses-release"       "A retry can run although the first request may have run."
    RetentionShort          "retention-short"         "A key can expire while clients still retry."
    RouteUnreachable        "route-unreachable"       "An earlier route takes all requests of this one."
    RunsAgain               "runs-again"              "`unknown_outcome: retry` can run a request more than once."
    ScopeAnonymous          "scope-anonymous"         "Callers that don't identify themselves share their keys."
    ScopeAuthorization      "scope-authorization"     "A part of the scope may change, as a token or a session does, so that retries run again."
    ScopeForgeable          "scope-forgeable"         "A stranger may be able to send the header or cookie that identifies the caller."
    ScopeNone               "scope-none"              "All callers share their keys."
    SecretShort             "secret-short"            "A secret has less than 16 characters."
    SessionTimeout          "session-timeout"         "The ZooKeeper servers would change the session timeout, or the lease is short."
    TracingPort             "tracing-port"            "The port of the collector is usually for gRPC."
    TracingWithoutTls       "tracing-without-tls"     "The headers for the collector travel in clear text."
    TrustedProxies          "trusted-proxies"         "Any client can name another address as its own."
    UnprotectedUnused       "unprotected-unused"      "`unprotected: allowed` has no effect."
    UpstreamIdle            "upstream-idle"           "The API may close a connection at the moment when a request is sent."
    UpstreamUnused          "upstream-unused"         "No route uses an upstream."
    VerifierUnused          "verifier-unused"         "Neither a route nor `admin.sso` uses a verifier."
    VerifierWithoutTls      "verifier-without-tls"    "A verifier calls another machine in clear text."
    ZookeeperAuth           "zookeeper-auth"          "Others can read and change the keys in ZooKeeper, or know the password."
    ZookeeperServers        "zookeeper-servers"       "One server less would survive as many failures."
    ZooKeeperVersion        "zookeeper-version"       "A server of the ensemble is older than 3.9.4."
}
