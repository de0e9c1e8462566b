# shellcheck shell=bash
# shellcheck disable=SC2016,SC2154 # messages have backticks, and chart.sh sets the variables
# Part of tests/chart.sh: what keeps an upgrade safe.

printf 'config: {routes: [{name: all, upstream: payments, match: {path_prefix: /%0250000d}}]}\n' 0 | render --values - >"$work/large.yaml"
grep -q 'oncegate/config' "$work/large.yaml" && fail "an annotation is too large for Kubernetes"
grep -q '^ *configMap:$' "$work/large.yaml" || fail "a large configuration is not mounted"
ok "a large configuration comes from the ConfigMap"

# upgrade ARGUMENTS...: renders the chart for a cluster that has the default release.
upgrade() {
  "$python" "$expected/cluster.py" "$work/default.yaml" \
    "$helm" template api "$chart" --namespace payments --dry-run=server --disable-openapi-validation "$@" >/dev/null
}
for values in replicas=2 abandonLedger=postgres; do
  upgrade "${postgres[@]}" --set "$values" 2>"$work/said" && fail "$values: an upgrade changes the kind of ledger"
  grep -qF 'changes from `zookeeper` to `postgres`' "$work/said" || fail "$values: $(cat "$work/said")"
done
upgrade --set config.log.level=warn
upgrade "${postgres[@]}" --set abandonLedger=zookeeper
upgrade "${postgres[@]}" --set movingLedger=true,initLedger=false
upgrade "${postgres[@]}" --set fullnameOverride=new
ok "an upgrade changes the kind of ledger only if a value allows it"

mkdir "$work/readme"
ln -s "$PWD/charts" "$work/readme"
cp "$chart/examples/zookeeper.yaml" "$work/readme/values.yaml"
sed -n '/^helm template /,/^oncegate check /p' "$chart/README.md" >"$work/readme/commands"
(cd "$work/readme" && PATH=${helm%/*}:${oncegate%/*}:$PATH bash -e commands >/dev/null 2>said && [[ -s oncegate.yaml ]]) ||
  fail "the README's check fails: $(cat "$work/readme/said")"
ok "the README's commands check the rendered file"
