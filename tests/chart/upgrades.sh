# shellcheck shell=bash
# shellcheck disable=SC2154 # run.sh sets the variables
# Part of tests/chart/run.sh: what keeps an upgrade safe. tests/chart/cluster.sh tests what needs a cluster.

printf 'config: {routes: [{name: all, upstream: payments, match: {path_prefix: /%0250000d}}]}\n' 0 | render --values - >"$work/large.yaml"
grep -q 'oncegate/config' "$work/large.yaml" && fail "an annotation is too large for Kubernetes"
grep -q '^ *configMap:$' "$work/large.yaml" || fail "a large configuration is not mounted"
ok "a large configuration comes from the ConfigMap"
printf 'config: {routes: [{name: all, upstream: payments, match: {path_prefix: /%01048576d}}]}\n' 0 >"$work/too-large.yaml"
refuses "bytes, and a ConfigMap holds less than 1 MiB" --values "$work/too-large.yaml"

grep -q topologySpreadConstraints "$work/default.yaml" && fail "the default switches Kubernetes' own spreading off"
[[ $(render --set 'topologySpread={kubernetes.io/hostname}') == *$'- topologyKey: kubernetes.io/hostname\n'* ]] ||
  fail "topologySpread is ignored"
ok "pods have a rule for spreading only if the values have one"

mkdir "$work/readme"
ln -s "$PWD/charts" "$work/readme"
cp "$chart/examples/zookeeper.yaml" "$work/readme/values.yaml"
sed -n '/^helm template /,/^oncegate check /p' "$chart/README.md" >"$work/readme/commands"
(cd "$work/readme" && PATH=${helm%/*}:${oncegate%/*}:$PATH bash -e commands >/dev/null 2>said && [[ -s oncegate.yaml ]]) ||
  fail "the README's check fails: $(cat "$work/readme/said")"
ok "the README's commands check the rendered file"
