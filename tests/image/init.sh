#!/usr/bin/env bash
# Runs the commands that `oncegate init --for docker` prints, with podman. Needs root.
#
#   tests/image/init.sh PROGRAM IMAGE
#
# IMAGE must have the name `oncegate`, as in those commands.
set -euo pipefail
program=$(realpath "$1")
image=$2
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# The commands have fixed ports, so they get a network of their own.
if [[ -z ${HAS_OWN_NETWORK:-} ]]; then
  tests/tools/apt.sh curl openssl python3 iptables iproute2=ip
  HAS_OWN_NETWORK=1 exec unshare --net tests/image/init.sh "$program" "$image"
fi

# shellcheck source=tests/tools/common.sh
source tests/tools/common.sh
pids=()
clean_up() {
  podman rm --force --ignore --time 0 oncegate >/dev/null || true
  ((${#pids[@]} == 0)) || kill "${pids[@]}"
  rm -rf -- "$work"
}
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

chmod 755 "$work"
install -m 755 "$program" "$work/oncegate"
ip link set lo up
# To a container, this is another machine.
remote=10.0.0.1
ip address add $remote/32 dev lo
for address in 127.0.0.1 $remote; do
  python3 tests/image/api.py "$address" 9000 2>/dev/null &
  pids+=($!)
done

docker() { podman "$@"; }
as_user() { setpriv --reuid "$1" --regid 100 --clear-groups "${@:2}"; }

# printed START: runs the command that `init` has printed, and that begins with START.
printed() {
  local command
  command=$(awk -v start="  $1" 'index($0, start) == 1 { on = 1 } on { print } on && !/\\$/ { exit }' "$work/said")
  [[ -n $command ]] || fail "init prints no '$1': $(cat "$work/said")"
  eval "$command"
}

# until_answered URL: waits for up to 30 s.
until_answered() {
  local end=$((SECONDS + 30))
  until curl -sf --max-time 2 -o /dev/null "$1"; do
    ((SECONDS < end)) || fail "no answer from $1: $(podman logs oncegate 2>&1)"
    sleep 0.1
  done
}

# pays_once CASE API CURL_OPTIONS...: two requests, and a third to a new container, are one payment.
pays_once() {
  local case=$1 api=http://$2:9000 before request
  request=(curl --silent --show-error --fail-with-body "${@:3}" http://127.0.0.1:8080/pay)
  until_answered "$api"
  before=$(curl -s "$api")
  (printed 'docker run --rm') >"$work/created" 2>&1 || fail "$case: no ledger is created: $(cat "$work/created")"
  for round in first second; do
    printed 'docker run --detach' >/dev/null
    until_answered http://127.0.0.1:8080/
    for _ in 1 2; do
      [[ $("${request[@]}") == $((before + 1)) ]] || fail "$case: the $round container gives another response"
    done
    podman healthcheck run oncegate >/dev/null || fail "$case: the health check fails"
    podman exec oncegate oncegate keys list >/dev/null 2>&1 || fail "$case: the keys cannot be listed"
    if [[ $round == first ]]; then
      printf '%q ' "${request[0]}" "${request[@]:4}" >"$work/pay.http"
      (cd "$work" && printed 'docker exec -i oncegate oncegate try') >"$work/tried" 2>&1 ||
        fail "$case: try fails: $(cat "$work/tried")"
    fi
    podman stop oncegate >/dev/null
    podman rm oncegate >/dev/null
  done
  [[ $(curl -s "$api") == $((before + 1)) ]] || fail "$case: the API ran more than once"
  # This user is even in the group of the owner.
  [[ -z $(as_user 1001 find . -readable \( -path './private*' -o -path './oncegate-data*' \) 2>/dev/null) ]] ||
    fail "$case: another user can read the secrets or the ledger"
  ok "$case: the printed command pays once, also in a new container"
}

# in_folder NAME OWNER
in_folder() {
  install -d -m 755 -o "$2" "$work/$1"
  cd "$work/$1"
}

init=(init --for docker --path /pay)

in_folder "root's folder" 0
(umask 077 && "$work/oncegate" "${init[@]}" --recipe keys --upstream http://127.0.0.1:9000 --caller X-Api-Key) >"$work/said"
pays_once "keys, by root" 127.0.0.1 -H 'X-Api-Key: a' -H 'Idempotency-Key: k' -d '{"amount":1}'

form=(--recipe form --upstream "http://$remote:9000" --caller cookie:sessionid)
for user in 0 1000; do
  in_folder "home-$user" $user
  touch diary
  as_user $user "$work/oncegate" "${init[@]}" "${form[@]}" >"$work/said"
  grep -F -- "--volume $PWD:" "$work/said" && fail "the container gets a folder with other files"
  pays_once "form, by user $user" $remote -H 'Cookie: sessionid=a' -d amount=1
done

in_folder mounted 1000
podman run --rm --network none --user 1000:100 --volume "$PWD:/work" --workdir /work "$image" \
  "${init[@]}" --webhook stripe --upstream "http://$remote:9000" >"$work/said"
export WEBHOOK_SECRET=whsec_0123456789abcdef0123
event='{"id":"evt_1"}' now=$(date +%s)
signature=$(printf '%s.%s' "$now" "$event" | openssl dgst -sha256 -hmac "$WEBHOOK_SECRET" -r | cut -d' ' -f1)
pays_once "webhook, in the image" $remote -H "Stripe-Signature: t=$now,v1=$signature" \
  -H 'Content-Type: application/json' -d "$event"
