#!/usr/bin/env bash
# Compares a replay on the last of 1,000 path templates with one on the first.
#
#   benches/templates.sh BINARY
#
# Prints the best rates and the ratio of their costs, and fails if it is over 1.2. Needs wrk, curl and
# nginx; as root on Debian it installs them.
#
# Environment variables (all optional) and their defaults:
#   ROUNDS    rounds of each case        (5)
#   DURATION  seconds of each round      (2)
#   PORT      the first of three ports   (18080)
set -euo pipefail

program=$(realpath "${1:?usage: benches/templates.sh BINARY}")
cd "$(dirname "$0")/.."
. benches/tools.sh
tests/tools/apt.sh wrk curl nginx-light=nginx

max_percent=120 first=1000 last=1999
port=${PORT:-18080}
upstream=$((port + 2))
dir=$(mktemp -d) pid='' nginx=''
trap 'stop "$pid"; stop "$nginx"; rm -rf "$dir"' EXIT
trap 'exit 130' INT TERM

cat >"$dir/nginx.conf" <<END
daemon off;
pid $dir/nginx.pid;
events {}
http {
  access_log off;
  server {
    listen 127.0.0.1:$upstream;
    location / { return 201 '{}'; }
    location /requests { stub_status; }
  }
}
END
nginx -e "$dir/log-nginx" -c "$dir/nginx.conf" &
nginx=$!
await "$nginx" "$upstream"

# Prints a file with a route for each template, or with one list of them, as `shape` says.
configuration() {
  local rest='upstream: api, idempotency: { scope: [X-Api-Key], namespace: pay }'
  local template='"/v2/payments/{id}/action%g"'
  echo "listen: { address: '127.0.0.1:$port' }"
  echo "admin: { address: '127.0.0.1:$((port + 1))' }"
  echo "log: { level: warn }"
  echo "ledger: { kind: embedded, embedded: { durability: memory } }"
  echo "upstreams: { api: { endpoints: ['http://127.0.0.1:$upstream'] } }"
  echo "routes:"
  if [ "$shape" = list ]; then
    echo "  - { name: pay, match: { path: [$(seq -s , -f "$template" $first $last)] }, $rest }"
  else
    for n in $(seq $first $last); do
      echo "  - { name: r$n, match: { path: ${template/\%g/$n} }, $rest }"
    done
  fi
}

# rate TEMPLATE: prints replays per second. The capitals in the id take the router's slower way.
rate() {
  local requests micros errors
  read -r _ requests micros errors _ < <(
    wrk -t 1 -c 16 -d "${DURATION:-2}s" -s benches/compare/load.lua \
      "http://127.0.0.1:$port/v2/payments/pay_1MmlLrLk/action$1" -- replay "key$1" 1 | grep '^figures'
  ) || fail "wrk printed no figures"
  [ "$errors" = 0 ] || fail "$errors requests failed"
  echo $((requests * 1000000 / micros))
}

best() { sort -n "$dir/$shape-$1" | tail -n 1; }

is_slow=false
printf '%-8s %10s %10s %6s\n' shape 'first, /s' 'last, /s' ratio
for shape in routes list; do
  configuration >"$dir/oncegate.yaml"
  "$program" serve --config "$dir/oncegate.yaml" >"$dir/log" 2>&1 &
  pid=$!
  await "$pid" "$port"
  before=$(executed)
  for _ in $(seq "${ROUNDS:-5}"); do
    for n in $first $last; do rate "$n" >>"$dir/$shape-$n"; done
  done
  # Two keys, and the question itself.
  [ $(($(executed) - before)) = 3 ] || fail "not every retry was a replay"
  stop "$pid"
  pid=''
  percent=$((100 * $(best $first) / $(best $last)))
  printf '%-8s %10d %10d %3d.%02d\n' "$shape" "$(best $first)" "$(best $last)" \
    $((percent / 100)) $((percent % 100))
  [ "$percent" -le $max_percent ] || is_slow=true
done
! $is_slow || fail "a ratio is over 1.2"
