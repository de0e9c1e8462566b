#!/usr/bin/env bash
# Compares the speed of oncegate with nginx and haproxy, in front of the same upstream. Prints a
# table.
#
#   benches/compare.sh                     measures all cases
#   benches/compare.sh plain durable       measures some cases
#
# direct, nginx, haproxy, plain
#                      GET requests; with -post, POST requests of 100 bytes
#                      all but direct: with -tls over HTTPS, with -h2 over HTTPS and HTTP/2
# replay, replays      retries of one key, and of many keys
# jwt-ignored          like replays, with an RS256 token that the gateway doesn't read
# jwt-seen, jwt-new    the same with a verifier and `claim:sub`; the second sends each token only once
# fresh                new keys, stored in memory
# fresh-path           the same with the key in the path, and `client_key: ignore`
# fresh-content        the same with `keyless`: no key, and a new body each time
# fresh-logged         like fresh, with the access log in a file
# durable, durable-1   new keys, stored on disk; the second over one connection
# fresh-sealed, durable-sealed
#                      the same with encrypted responses
# fresh-receipts, fresh-references, durable-receipts, durable-references
#                      the same with `receipts`, or with three `references`
# reading, reading-expect
#                      like fresh, with an upstream that waits for the body; the second with `expect_continue`
# CASE-before          any case of oncegate, with the program in BEFORE. Name it right after CASE,
#                      and a second table compares their rounds in pairs.
#
# Like its peers, the gateway reuses its connections to the upstream and has no circuit breaker. Neither is the default.
#
# Each figure is the median of several rounds. A round measures every case once.
#
# ROUNDS=3 DURATION=5 CONNECTIONS=64 THREADS=2 KEYS=1024 TOKENS=20000
# ONCEGATE=FILE   the program; by default the script builds it as for a release
# BEFORE=FILE     an earlier build, to compare with
# DATA=FOLDER     the folder for the ledger file; choose the disk that you want to measure
# PROFILE=FOLDER  also records a profile of the proxy with `perf`, as FOLDER/CASE.data
#
# Uses the ports 18080 to 18083 and 18090 on loopback. Needs wrk, h2load, curl, openssl, nginx and
# haproxy; as root on Debian it installs them. Fails if a request fails, or if the upstream runs requests too often
# or too rarely.

set -euo pipefail
cd "$(dirname "$0")/.."

rounds=${ROUNDS:-3} duration=${DURATION:-5} connections=${CONNECTIONS:-64} threads=${THREADS:-2}
keys=${KEYS:-1024}
all=(direct direct-post nginx nginx-post haproxy haproxy-post
  plain plain-post nginx-tls haproxy-tls plain-tls nginx-h2 haproxy-h2 plain-h2
  replay replays jwt-ignored jwt-seen jwt-new fresh fresh-path fresh-content fresh-sealed durable durable-sealed durable-1
  fresh-logged fresh-receipts fresh-references durable-receipts durable-references reading reading-expect)
cases=("${@:-${all[@]}}")
oncegate=18080 admin=18081 nginx=18082 haproxy=18083
memory='{ kind: embedded, embedded: { durability: memory } }'

. benches/tools.sh

# The processes that this script has started.
upstream_pid='' proxy_pid=''
clean_up() {
  stop "$proxy_pid"
  stop "$upstream_pid"
  [ -z "$dir" ] || rm -rf "$dir"
}
trap clean_up EXIT
trap 'exit 130' INT TERM

# filled FILE [LEDGER]: fills in a configuration file and prints its path.
filled() {
  local nginx_tls='' haproxy_tls='' oncegate_tls='{}'
  if [ "$scheme" = https ]; then
    nginx_tls='ssl http2'
    haproxy_tls="ssl crt $dir/tls.pem alpn h2,http/1.1"
    oncegate_tls="{ certificate: $dir/tls.pem, private_key: $dir/tls.pem }"
  fi
  sed -e "s|@NGINX_TLS@|$nginx_tls|; s|@HAPROXY_TLS@|$haproxy_tls|" \
    -e "s|tls: @ONCEGATE_TLS@|tls: $oncegate_tls|; /tls: {}/d" \
    -e "s|@ONCEGATE@|$oncegate|; s|@ADMIN@|$admin|; s|@NGINX@|$nginx|; s|@HAPROXY@|$haproxy|" \
    -e "s|@UPSTREAM@|$upstream|; s|@DIR@|$dir|g; s|@LEDGER@|${2:-}|" \
    "benches/compare/$1" >"$dir/$1"
  echo "$dir/$1"
}

# Starts the proxy for a case, always with an empty ledger.
start_proxy() {
  proxy_pid=''
  case $1 in
  direct*)
    port=$upstream
    return
    ;;
  nginx*)
    port=$nginx
    nginx -e stderr -c "$(filled nginx.conf)" 2>"$dir/log" &
    ;;
  haproxy*)
    port=$haproxy
    haproxy -q -f "$(filled haproxy.cfg)" 2>"$dir/log" &
    ;;
  *)
    port=$oncegate
    rm -f "$dir"/ledger.redb*
    local file=oncegate.yaml
    [[ $1 != jwt-@(seen|new) ]] || file=jwt.yaml
    file=$(filled $file "$2")
    [[ $1 != *-sealed ]] || echo "answer_secrets: $(openssl rand -base64 32)" >>"$file"
    case $1 in
    *-receipts) sed -i 's|# @RULES@|receipts: true|' "$file" ;;
    *-references) sed -i 's|# @RULES@|references: { to: /to, amount: /amount, currency: /currency }|' "$file" ;;
    *-path)
      sed -i -e 's|# @RULES@|key: { from: "path:id", client_key: ignore }|' \
        -e 's|path_prefix: /v1/charges|path: "/v1/charges/{id}/pay"|' "$file"
      ;;
    *-content)
      sed -i -e 's|# @RULES@|keyless: { window: 1h }|' -e 's|^allow: \[|&keyless-bytes, keyless-scope, |' "$file"
      ;;
    *-logged) sed -i '/^log:/d' "$file" ;;
    *-expect) sed -i 's|# @RULES@|expect_continue: true|' "$file" ;;
    esac
    [[ $1 != durable* ]] || quietly "$binary" ledger init --config "$file" >/dev/null
    "$binary" serve --config "$file" >"$dir/log" 2>&1 &
    ;;
  esac
  proxy_pid=$!
  await "$proxy_pid" "$port" "$scheme"
}

load() {
  local seconds=$1
  shift
  if [[ $case = *-h2 ]]; then
    # With a number of requests, because h2load may not end after a duration.
    h2load -n $((seconds * 15000)) -c "$load_connections" -t "$load_threads" -m 1 \
      --log-file="$dir/h2load" "https://127.0.0.1:$port$path" >"$dir/h2load.out"
    sort -n -k 3 "$dir/h2load" | awk -F '\t' '
      { started = NR == 1 || $1 < started ? $1 : started
        ended = $1 + $3 > ended ? $1 + $3 : ended
        failed += $2 != 200
        took[NR] = $3 }
      END { print "figures", NR, ended - started, failed + 0, took[int(NR / 2) + 1],
          took[int(NR * 0.99) + 1] }'
    rm "$dir/h2load"
    return
  fi
  wrk -t "$load_threads" -c "$load_connections" -d "${seconds}s" --timeout 10s \
    -s benches/compare/load.lua "$scheme://127.0.0.1:$port$path" -- "$@"
}

# run CASE ROUND: measures one case and saves the figures for the report.
run() {
  local name=$1 case=${1%-before} round=$2 mode=post base=post ledger=$memory binary=$program
  [ "$name" = "$case" ] || binary=${BEFORE:?name the earlier build}
  local nonce=$run-$round-$name load_keys=0 tokens=()
  load_connections=$connections load_threads=$threads path=/v1/charges scheme=http
  case $case in
  *-tls) mode=get base=tls path=/v1/reports scheme=https ;;
  *-h2) mode=get base=h2 path=/v1/reports scheme=https ;;
  direct | nginx | haproxy | plain) mode=get base=get path=/v1/reports ;;
  direct-post | nginx-post | haproxy-post | plain-post) path=/v1/reports ;;
  replay) mode=replay load_keys=1 ;;
  replays) mode=replay load_keys=$keys ;;
  jwt-ignored | jwt-seen | jwt-new) mode=replay load_keys=$keys tokens=("$dir/tokens") ;;
  fresh | fresh-logged | fresh-sealed | fresh-receipts | fresh-references) mode=fresh ;;
  fresh-path) mode=fresh path=/v1/charges/@/pay ;; # load.lua puts the key in place of the first @
  fresh-content) mode=content ;;
  reading | reading-expect) mode=fresh path=/v1/charges/read ;;
  durable | durable-sealed | durable-receipts | durable-references) mode=fresh ledger="{ kind: embedded, embedded: { path: $dir/ledger.redb } }" ;;
  durable-1) mode=fresh ledger="{ kind: embedded, embedded: { path: $dir/ledger.redb } }" load_connections=1 load_threads=1 ;;
  *) fail "unknown case $case; use one of ${all[*]}" ;;
  esac
  [[ $case != *-receipts ]] || path=/v1/charges/echo
  start_proxy "$case" "$ledger"
  local before_proxy before_upstream before_executed warm profiler=''
  while true; do
    before_executed=$(executed)
    warm=$(load 1 "$mode" "$nonce-warm" "$load_keys" "${tokens[@]}" | awk '$1 == "figures" { print $2 }')
    # A pause for the last requests. They can still run later, so the count includes the warm-up.
    sleep 0.2
    # For replays, repeat this until every key has an answer.
    [ $mode = replay ] || break
    [ $(($(executed) - before_executed)) -gt 1 ] || break
  done
  [[ $mode = fresh || $mode = content ]] || nonce=$nonce-warm
  [ "$case" != jwt-new ] || tokens+=("$load_threads")

  if [ -n "${PROFILE:-}" ] && [ -n "$proxy_pid" ]; then
    mkdir -p "$PROFILE"
    perf record -q -F 1999 -e cpu-clock -g -o "$PROFILE/$case.data" -p "$proxy_pid" \
      -- sleep "$duration" &
    profiler=$!
  fi
  [ "$mode" != replay ] || before_executed=$(executed)
  before_proxy=$(ticks "$proxy_pid") before_upstream=$(ticks "$upstream_pid")
  local times requests micros errors p50 p99 _
  exec 3>&1
  times=$({
    TIMEFORMAT='%U %S'
    time load "$duration" "$mode" "$nonce" "$load_keys" "${tokens[@]}" >"$dir/wrk" 2>&3
  } 2>&1)
  exec 3>&-
  local ticks_proxy=$(($(ticks "$proxy_pid") - before_proxy))
  local ticks_upstream=$(($(ticks "$upstream_pid") - before_upstream))
  [ -z "$profiler" ] || wait "$profiler"
  stop "$proxy_pid"
  proxy_pid=''
  local ran=$(($(executed) - before_executed - 1))

  read -r _ requests micros errors p50 p99 < <(grep '^figures' "$dir/wrk") || fail "$case: no figures"
  [ "$errors" = 0 ] || {
    cat "$dir/wrk" "$dir/log" >&2
    fail "$case: $errors requests failed"
  }
  ! grep -q 'contradicts a setting' "$dir/log" || fail "$case: its setting was suspended"
  if [ "$mode" = replay ]; then
    [ "$ran" = 0 ] || fail "$case: the upstream ran $ran requests that should have been replayed"
  elif ((ran < warm + requests || ran > warm + requests + 2 * load_connections)); then
    fail "$case: the upstream ran $ran times for $((warm + requests)) requests"
  fi
  awk -v OFS='\t' -v label="$name" -v base=$base -v n="$requests" -v us="$micros" -v p50="$p50" \
    -v p99="$p99" -v tick="$tick" -v proxy="$ticks_proxy" -v upstream="$ticks_upstream" -v wrk="$times" '
    BEGIN {
      split(wrk, used, " ")
      each = 1e6 / n
      print label, base, n * 1e6 / us, p50, p99, proxy / tick * each,
        upstream / tick * each, (used[1] + used[2]) * each
    }' >>"$dir/figures"
  tail -n 1 "$dir/figures" | awk '{ printf "  %s: %.0f/s\n", $1, $3 }' >&2
}

tests/tools/apt.sh wrk nghttp2-client=h2load curl openssl nginx-light=nginx haproxy
for port in $oncegate $admin $nginx $haproxy $upstream; do
  if (exec 4<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null; then fail "port $port is in use"; fi
done
build_gateway
dir=$(mktemp -d "${DATA:-${TMPDIR:-/tmp}}/oncegate-compare.XXXXXX")
run=$(date +%s)-$$
if [[ " ${cases[*]} " = *" jwt-"* ]]; then
  tests/callers/run.sh many-tokens.mjs "$(realpath "$dir")/jwks.json" "${TOKENS:-20000}" >"$dir/tokens"
fi

openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -days 2 \
  -subj /CN=localhost -keyout "$dir/tls.key" -out "$dir/tls.crt" 2>/dev/null
cat "$dir/tls.crt" "$dir/tls.key" >"$dir/tls.pem"

scheme=http
nginx -e stderr -c "$(filled upstream.conf)" 2>"$dir/log" &
upstream_pid=$!
await "$upstream_pid" "$upstream"
for round in $(seq "$rounds"); do
  echo "round $round of $rounds" >&2
  # Every other round runs backwards, so that no case gains from its place.
  for at in "${!cases[@]}"; do run "${cases[round % 2 ? at : -1 - at]}" "$round"; done
done

echo "$connections connections, $threads threads of wrk, medians of $rounds rounds of $duration s;" \
  "$(nproc) processors, ledger on $(stat -f -c %T "$dir"); $("$program" --version)"
echo
awk -F '\t' -f benches/compare/median.awk -f benches/compare/report.awk "$dir/figures"
awk -F '\t' -v OFS='\t' -v cases=" ${cases[*]} " '
  { build = sub(/-before$/, "", $1) ? "old" : "new" }
  index(cases, " " $1 "-before ") && index(cases, " " $1 " ") { print $1, build, $3, $6 }' "$dir/figures" |
  awk -F '\t' -f benches/compare/median.awk -f benches/compare/versus.awk
