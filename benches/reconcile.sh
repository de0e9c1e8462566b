#!/usr/bin/env bash
# Measures the CPU time and the peak memory of `keys reconcile` and `keys paid-twice`, on saved lists.
#
# A list has a day of keys, with one outage or with errors all day: see reconcile/incident.py. For 200,000 keys,
# the Python scripts of 0.12.0 run beside the commands, and must release and resolve the same keys. Two million keys
# take 3 GB in TMPDIR.
#
# ONCEGATE=FILE   the program; by default the script builds it
#
# It needs the history of the repository. As root on Debian it installs the programs that it needs.

set -euo pipefail
cd "$(dirname "$0")/.."

. benches/tools.sh

LAST_WITH_SCRIPTS=2f293e43

# measure NAME COMMAND...
measure() {
  (cd "$dir" && /usr/bin/time -f '%U %S %M' -o time "${@:2}" >output) || fail "$1 has failed"
  awk -v name="$1" '{ printf "%-48s %6.2f s %6d MB\n", name, $1 + $2, $3 * 1024 / 1e6 }' "$dir/time"
}

# has_same_keys FILE FILE
has_same_keys() { cmp -s <(cut -d, -f1 "$dir/$1" | sort) <(cut -d, -f1 "$dir/$2" | sort); }

# run KEYS KIND
run() {
  local rows scripts=$dir/examples/reconcile
  rows=$(python3 benches/reconcile/incident.py "$dir" "$1" "$2")
  measure "$1 keys, $2: keys reconcile" "$program" keys reconcile --keys keys.json --export shop=shop.csv --rows "shop=$rows"
  [[ $2 != outage ]] || measure "$1 keys: keys paid-twice" "$program" keys paid-twice --keys keys.json
  (($1 == 200000)) || return 0
  measure "$1 keys, $2: reconcile.py" python3 "$scripts/reconcile.py" shop.csv --rows "$rows" --keys keys.json \
    --route charges --request-timeout 80 --match order=Order --id Payment --time Created --paid Status=paid \
    --answer "201 {\"id\":\"\${Payment}\"}" --write-absent --out old
  has_same_keys old/ran.csv reconciled/resolve.csv || fail "the resolved keys differ"
  has_same_keys old/absent.csv reconciled/release.csv || fail "the released keys differ"
  [[ $2 != outage ]] || measure "$1 keys: paid_twice.py" python3 "$scripts/paid_twice.py" keys.json --out twice.csv
}

tests/tools/apt.sh python3 time=/usr/bin/time
build_gateway
program=$(realpath "$program")
dir=$(mktemp -d)
trap 'rm -rf -- "$dir"' EXIT
git archive "$LAST_WITH_SCRIPTS" examples/reconcile | tar -xC "$dir"
cat >"$dir/reconcile.yaml" <<'END'
routes:
  charges:
    reference: order
    request_timeout: 80s
    exports_cover_everything: true
    answer: { status: 201, body: '{"id":"${Payment}"}' }
    exports:
      shop: { reference: Order, id: Payment, time: Created, status: Status, paid: paid }
END
for keys in 200000 2000000; do
  run "$keys" outage
  run "$keys" steady
done
