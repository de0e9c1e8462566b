#!/usr/bin/env bash
# Tests the login with Kerberos, with MIT's KDC and a ZooKeeper server on loopback. Takes a minute.
#
#   tests/image/kerberos.sh PROGRAM [IMAGE]
#
# PROGRAM needs the feature `kerberos`. With IMAGE, a container of podman logs in, too.
set -euo pipefail
program=$(realpath "$1")
image=${2:-}
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# shellcheck source=tests/tools/common.sh
source tests/tools/common.sh
# shellcheck source=tests/servers/ports.sh
source tests/servers/ports.sh

export ONCEGATE_ZK_DIR=$work/zookeeper ONCEGATE_ZK_SERVERS=1
pids=()
clean_up() {
  ((${#pids[@]} == 0)) || kill -KILL "${pids[@]}" 2>/dev/null || true
  wait 2>/dev/null || true
  [[ ! -d $ONCEGATE_ZK_DIR ]] || tests/servers/ensemble.sh destroy
  rm -rf -- "$work"
}
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

# Debian enables the services of new packages for the next boot.
services=()
for pair in krb5-kdc=krb5kdc krb5-admin-server=kadmin.local; do
  command -v "${pair#*=}" >/dev/null || services+=("${pair%=*}")
done
tests/tools/apt.sh krb5-kdc=krb5kdc krb5-admin-server=kadmin.local curl
for service in "${services[@]}"; do
  rm -f "/etc/systemd/system/multi-user.target.wants/$service.service"
done

# within SECONDS WHAT COMMAND...: repeats the command until it succeeds.
within() {
  local end=$((SECONDS + $1))
  until "${@:3}" >/dev/null 2>&1; do
    ((SECONDS < end)) || fail "$2: not within $1 s: $(tail -n 20 "$work"/*.log)"
    sleep 0.1
  done
}

# --- servers ---

reserve_ports ONCEGATE_ZK_PORT
port() { echo $((ONCEGATE_ZK_PORT + $1)); }
api=127.0.0.1:$(port 51) listen=127.0.0.1:$(port 52) admin=127.0.0.1:$(port 53)
lifetime=8 # seconds, of the gateway's tickets

export KRB5_CONFIG=$work/krb5.conf KRB5_KDC_PROFILE=$work/krb5.conf KRB5CCNAME=MEMORY:oncegate
cat >"$KRB5_CONFIG" <<END
[libdefaults]
default_realm = ONCEGATE.TEST
# Otherwise servers accept a ticket for five minutes after its end.
clockskew = 2
dns_canonicalize_hostname = false
dns_lookup_kdc = false
dns_lookup_realm = false
qualify_shortname = ""
[realms]
ONCEGATE.TEST = {
  kdc = 127.0.0.1:$(port 50)
  kdc_listen = 127.0.0.1:$(port 50)
  kdc_tcp_listen = 127.0.0.1:$(port 50)
  database_name = $work/principals
  key_stash_file = $work/stash
}
[logging]
default = FILE:$work/kdc.log
END
kdb5_util create -s -P "$RANDOM$RANDOM" >/dev/null

# principal NAME KEYTAB [OPTIONS]
principal() {
  kadmin.local addprinc -randkey +requires_preauth "${@:3}" "$1"
  kadmin.local ktadd -k "$work/$2.keytab" "$1"
} >/dev/null
principal zookeeper/localhost server
principal oncegate oncegate -maxlife "${lifetime}s"
principal oncegate/host-2 host
krb5kdc -n >/dev/null 2>&1 &
kdc=$!
pids+=("$kdc")

cat >"$work/jaas.conf" <<END
Server {
  com.sun.security.auth.module.Krb5LoginModule required isInitiator=false storeKey=true
  useKeyTab=true keyTab="$work/server.keytab" principal="zookeeper/localhost@ONCEGATE.TEST";
};
END
export JDK_JAVA_OPTIONS="-Djava.security.auth.login.config=$work/jaas.conf -Djava.security.krb5.conf=$KRB5_CONFIG"
ONCEGATE_ZK_CONFIG="authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider
sessionRequireClientSASLAuth=true
maxSessionTimeout=20000" tests/servers/ensemble.sh start

"$program" demo --api "$api" --listen "127.0.0.1:$(port 54)" --admin "127.0.0.1:$(port 55)" >/dev/null 2>&1 &
pids+=($!)
executions() { curl -sf --max-time 5 "http://$api/executions"; }
within 30 "the API" executions
within 30 "the KDC" is_used "$(port 50)"

cat >"$work/oncegate.yaml" <<END
listen: { address: $listen }
admin: { address: $admin, token: 0123456789abcdef0123456789abcdef }
ledger:
  kind: zookeeper
  timeout: 5s
  zookeeper:
    servers: [localhost:$(port 1)]
    session_timeout: 20s
    tick_time: 500ms
    auth: { scheme: kerberos }
    create: true # the first gateway starts before it can log in
upstreams:
  payments: { endpoints: [http://$api] }
routes:
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: payments
    idempotency: { scope: [X-Api-Key], namespace: charges }
END

# charge KEY STATUS EXECUTIONS: sends a request, and checks its status and the API's count.
charge() {
  local status
  status=$(curl -s --max-time 60 -o "$work/answer" -w '%{http_code}' "http://$listen/v1/charges" \
    -H 'X-Api-Key: shop' -H "Idempotency-Key: $1" -d '{"amount": 1, "currency": "eur"}')
  [[ $status == "$2" ]] || fail "$1: expected $2, got $status $(cat "$work/answer" "$work/gateway.log")"
  [[ $(executions) == "$3" ]] || fail "$1: the API has run $(executions) times, not $3"
}

# doctor_says KEYTAB PATTERN...
doctor_says() {
  local report pattern
  report=$(KRB5_CLIENT_KTNAME=$work/$1.keytab "$program" doctor --config "$work/oncegate.yaml" 2>&1) || true
  for pattern in "${@:2}"; do
    grep -q "$pattern" <<<"$report" || fail "the report lacks '$pattern': $report"
  done
}

readiness() { curl -s --max-time 5 "http://$admin/readyz"; }
is_ready() { curl -sf --max-time 5 "http://$admin/readyz"; }
lacks_ticket() { [[ $(readiness) == *'no Kerberos ticket'*KRB5_CLIENT_KTNAME* ]]; }
waits_for_kdc() { [[ $(readiness) == *'Kerberos ticket hangs'* ]]; }
logged() { grep -qF "$1" "$work/gateway.log"; }
tickets() { grep -c 'AS_REQ.*ISSUE.* oncegate@' "$work/kdc.log"; }

# Waits until no ticket has been issued for as long as one is valid.
outlast_tickets() {
  until (($(date +%s) > $(stat --format %Y "$work/kdc.log") + lifetime + 2)); do sleep 0.2; done
}

# --- tests ---

doctor_says missing '^FAIL .*no Kerberos ticket for zookeeper/localhost'
KRB5_CLIENT_KTNAME=$work/late.keytab "$program" serve --config "$work/oncegate.yaml" 2>"$work/gateway.log" &
pids+=($!)
within 30 "the reason" lacks_ticket
charge first 503 0
cp "$work/oncegate.keytab" "$work/late.keytab"
within 30 "readiness" is_ready
charge first 201 1
charge first 201 1
ok "without a keytab it names the remedy, and with one it runs a key once"

doctor_says oncegate '^ok .*closed to others: sasl:oncegate@ONCEGATE.TEST$'
doctor_says host '^warn .*removeHostFromPrincipal' '^FAIL .*not authorized'
ok "the nodes belong to the principal, and a host part is reported"

if [[ -n $image ]]; then
  chmod a+rx "$work"
  chmod a+r "$work"/{krb5.conf,oncegate.keytab,oncegate.yaml}
  podman run --rm --network host --read-only --read-only-tmpfs=false --cap-drop all --volume "$work:$work:ro" \
    --env KRB5_CONFIG --env KRB5CCNAME --env "KRB5_CLIENT_KTNAME=$work/oncegate.keytab" \
    "$image" doctor --config "$work/oncegate.yaml" >"$work/report" 2>&1 || true
  grep -q 'accepted as sasl:oncegate@' "$work/report" || fail "$(cat "$work/report")"
  ok "a container with a read-only root logs in"
fi

outlast_tickets
before=$(tickets)
tests/servers/ensemble.sh restart 1
within 30 "the reconnection" logged 'session connected'
charge second 201 2
charge first 201 2
(($(tickets) > before)) || fail "the gateway got no new ticket"
! logged 'session lost' || fail "a session was lost: $(cat "$work/gateway.log")"
ok "after its ticket has expired, a session reconnects with a new one"

outlast_tickets
kill -STOP "$kdc"
tests/servers/ensemble.sh restart 1
# That is the session's timeout. GSSAPI gives up later.
within 20 "the end of the lease" logged 'lease lapsed'
within 10 "the reason in the log" logged 'waiting for a Kerberos ticket'
within 10 "the reason in /readyz" waits_for_kdc
charge third 503 2
kill -CONT "$kdc"
within 60 "readiness" is_ready
charge third 201 3
charge second 201 3
ok "a KDC that hangs is named and does not delay the end of a lease, and the gateway recovers with it"
