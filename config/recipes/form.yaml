# A browser's form: a double click reaches your shop once, and shows its confirmation.
key_secret: ${KEY_SECRET}
answer_secrets: ["${ANSWER_SECRET}"]

upstreams:
  api: { endpoints: ["http://127.0.0.1:9000"], forwarded_headers: keep }

routes:
  # Sends each loaded page once within the window. The CSRF token tells pages apart. If yours is
  # constant, as in Laravel, add a hidden field that is new on each page. See docs/use-cases/browser-forms.md.
  - name: checkout
    match: { path: /checkout/ }
    upstream: api
    errors: html # a buyer can't read JSON
    idempotency:
      scope: ["cookie:sessionid"] # tells buyers apart
      namespace: checkout # stays the same if you rename the route
      keyless: { window: 30s, other_headers: compare } # an equal form gets the first response for this long
      fingerprint:
        body: form # two forms are equal if they have the same fields
        host: ignore # with or without www, and at any gateway's port
        # Scripts send the same form to the same path for other purposes, and say so only in a header.
        headers: [Accept, Next-Action, Precognition, X-Up-Validate, X-Up-Target, HX-Request, HX-Trigger,
          HX-Trigger-Name, HX-Target, HX-Source, X-Requested-With, Turbo-Frame, X-Inertia-Partial-Data,
          X-Alpine-Target, X-October-Request-Handler, X-Server-Id, Upload-Metadata]
      in_progress: { wait: 30s } # the second click waits for the first
      replay_cookies: true # a browser reads only the response to its last click
      references: { order: "form:order", amount: "form:amount", caller: scope } # shows operators which payment it is
      store_key: always # lets operators find a payment, but a completed one only within the window
  # All other requests are only forwarded.
  - name: everything-else
    match: { path_prefix: / }
    upstream: api
    errors: html # also while the shop is down
