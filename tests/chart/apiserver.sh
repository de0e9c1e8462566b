# shellcheck shell=bash
# shellcheck disable=SC2154 # cluster.sh sets `older`
# Part of tests/chart/cluster.sh: restarts that script in a network namespace with only loopback, and starts
# an API server there, with the controllers that create a Deployment's pods.

# shellcheck source=tests/tools/common.sh
source tests/tools/common.sh
trap 'rm -rf -- "$work"' EXIT

if (($$ != 1)) || [[ -z ${ONCEGATE_CLUSTER:-} ]]; then
  tests/tools/apt.sh etcd-server=etcd iproute2=ip jq openssl util-linux=unshare
  # The servers end with the first process of their namespace, even if that is killed.
  isolated=(unshare --net --pid --mount-proc --kill-child)
  "${isolated[@]}" true || cannot_run "it needs root, to create namespaces"
  for program in kube-apiserver kubectl helm; do
    PATH+=:$(tests/tools/conda.sh "$program")
  done
  rmdir "$work"
  ONCEGATE_CLUSTER=1 exec "${isolated[@]}" tests/chart/cluster.sh ${older:+"$older"}
fi
# The first process of a namespace ignores signals that it doesn't trap.
trap 'exit 1' INT TERM
ip link set lo up

# Ignore the user's own settings.
unset "${!HELM_@}" "${!KUBE@}" "${!ETCD_@}"
export HOME=$work XDG_CACHE_HOME=$work XDG_CONFIG_HOME=$work XDG_DATA_HOME=$work KUBECONFIG=$work/kubeconfig

# eventually COMMAND...: repeats the command until it succeeds.
eventually() {
  local limit=$((SECONDS + 180))
  until "$@" >"$work/said" 2>&1; do
    ((SECONDS < limit)) || fail "waited in vain for $*: $(tail "$work/said" "$work"/*.log)"
    sleep 0.5
  done
}

token=$(openssl rand -hex 16)
echo "$token,tester,1,system:masters" >"$work/tokens"
openssl genrsa -out "$work/accounts.key" 2048 2>/dev/null
install -m 600 /dev/stdin "$KUBECONFIG" <<END
apiVersion: v1
kind: Config
current-context: test
contexts: [{ name: test, context: { cluster: test, user: test } }]
clusters: [{ name: test, cluster: { server: "https://127.0.0.1:6443", certificate-authority: apiserver.crt } }]
users: [{ name: test, user: { token: "$token" } }]
END

etcd --data-dir "$work/etcd" --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 \
  --listen-peer-urls http://127.0.0.1:2380 &>"$work/etcd.log" &
kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --advertise-address 127.0.0.1 \
  --endpoint-reconciler-type none --cert-dir "$work" --token-auth-file "$work/tokens" --authorization-mode RBAC \
  --service-account-key-file "$work/accounts.key" --service-account-signing-key-file "$work/accounts.key" \
  --service-account-issuer https://localhost --service-cluster-ip-range 10.96.0.0/16 &>"$work/apiserver.log" &
eventually kubectl get --raw /readyz
kube-controller-manager --kubeconfig "$KUBECONFIG" --controllers deployment,replicaset --leader-elect=false \
  --secure-port 0 &>"$work/controllers.log" &
ok "Kubernetes $(kubectl get --raw /version | jq --raw-output .gitVersion) is ready, for Helm $(helm version --short)"
