# Calls from your services to another company, whose API has no idempotency keys.
allow: [scope-none]
upstreams:
  partner:
    endpoints: ["https://partner.example/api/v3"]
    host_header: endpoint
    forwarded_headers: false
routes:
  - name: partner
    match: { path_prefix: / }
    upstream: partner
    idempotency:
      namespace: partner
      store_key: always
      # All your services count as one caller, so only they may be able to reach the gateway.
      scope: none
      forward_key: strip
      # A 403 is stored. If the partner returns it only for a bad or expired signature, add:
      # responses: { "403": release }
      # A retry can have a new timestamp and signature, and reach the gateway under another name.
      fingerprint: { host: ignore, ignore: ["query:timestamp", "query:signature"] }
