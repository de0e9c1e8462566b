#!/usr/bin/env bash
# Builds the Debian package, and installs, upgrades and removes it on a small Debian with a systemd of
# its own. Needs root on Debian. Takes three minutes.
#
#   tests/release/debian.sh [BINARY]      by default, it builds the gateway
#
# That Debian runs in namespaces of this machine, from Debian packages. It can't reach the network.
set -euo pipefail
binary=${1:+$(realpath -e "$1")}
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# shellcheck source=tests/tools/common.sh
source tests/tools/common.sh

root=$work/root
groups=()
init=
api=
clean_up() {
  if [[ -n $init ]]; then
    # The kernel then kills all other processes of the namespace, and removes its mounts.
    kill -KILL "$init" ${api:+"$api"} 2>/dev/null || true
    wait 2>/dev/null || true
  fi
  # A group can be removed once the kernel has ended its processes.
  for group in "${groups[@]}"; do
    for _ in {1..50}; do
      find "$group" -depth -type d -exec rmdir {} \; 2>/dev/null || true
      [[ -e $group ]] || break
      sleep 0.1
    done
  done
  rm -rf --one-file-system -- "$work"
}
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

((EUID == 0)) || cannot_run "it needs root on Debian"
tests/tools/apt.sh mmdebstrap curl jq openssl binutils=objdump

# --- build ---

if [[ -z $binary ]]; then
  # Tests also build the program, so after the step `test` this builds nothing.
  cargo test --locked --no-run --quiet --test config
  binary=$target/debug/oncegate
fi
strip --strip-debug -o "$work/oncegate" "$binary"
export COMPRESSION=gzip
first=$(VERSION=0.0.1 packaging/deb.sh "$work/oncegate" "$work")
# The next version has another default configuration.
conffile=etc/oncegate/oncegate.yaml second=$work/second.deb
dpkg-deb --raw-extract "$first" "$work/second"
sed -i 's/^Version: .*/Version: 0.0.2/' "$work/second/DEBIAN/control"
echo '# a new default' >>"$work/second/$conffile"
dpkg-deb -Znone --build "$work/second" "$second" >/dev/null
ok "the package builds: $(stat --format %s "$first") bytes"

# shellcheck disable=SC2016 # apt expands it
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' | head -n 1)
# A binary of packaging/build.sh also needs Kerberos's library.
mmdebstrap --quiet --variant=minbase --include=systemd-sysv,dbus,libgcc-s1,libgssapi-krb5-2 \
  "$(. /etc/os-release && echo "$VERSION_CODENAME")" "$root" "$mirror"
cp "$first" "$root/first.deb"
cp "$second" "$root/second.deb"

# --- without a running systemd ---

chroot "$root" dpkg --install first.deb >"$work/dpkg.log" 2>&1 || fail "$(cat "$work/dpkg.log")"
grep -qF 'systemctl enable --now oncegate' "$work/dpkg.log" || fail "it does not say how to go on"
! grep -q 'WILL FAIL' "$work/dpkg.log" || fail "it warns about its own configuration: $(cat "$work/dpkg.log")"
create_ledger=$(sed -n '/^  systemd-run /,/[^\\]$/p' "$work/dpkg.log")
for file in docs/stores/choose-a-store.md config/oncegate.{yaml,service}; do
  [[ $(tr -d ' #\\\n' <"$file") == *"$(tr -d ' \\\n' <<<"$create_ledger")"* ]] || fail "$file creates the ledger in another way"
done
token=etc/oncegate/private/admin-token
[[ $(chroot "$root" stat --format '%a %U %G %s' "/$token") == '640 root oncegate 64' ]] || fail "it makes no private token"
cp "$root/$token" "$work/token"
chroot "$root" oncegate check --config /etc/oncegate/oncegate.yaml >/dev/null ||
  fail "its configuration has a mistake"
[[ -e $root/usr/share/man/man1/oncegate.1.gz ]] || fail "there is no manual page"
chroot "$root" bash -n /usr/share/bash-completion/completions/oncegate || fail "the completions are broken"
ok "it can be installed, and its configuration is valid"
tests/release/manual.sh "$root/usr/share/doc/oncegate" "$root/usr/bin/oncegate"
named=$(grep -ohE '[[:alnum:]_-]+\.md' "$root/$conffile" "$root"/usr/lib/systemd/system/oncegate.* | sort -u)
[[ $named == README.md ]] || fail "the configuration or a unit names a page that can move: $named"

# --- with systemd ---

# The new systemd sees only groups below these, so it can't touch other processes.
if [[ $(stat --file-system --format %T /sys/fs/cgroup) == cgroup2fs ]]; then
  parents=("/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)")
  hierarchy=(-t cgroup2 cgroup2 "$root/sys/fs/cgroup")
else
  parents=(/sys/fs/cgroup/systemd)
  [[ ! -d /sys/fs/cgroup/unified ]] || parents+=(/sys/fs/cgroup/unified)
  hierarchy=(-t cgroup -o "none,name=systemd" cgroup "$root/sys/fs/cgroup/systemd")
fi
for parent in "${parents[@]}"; do
  mkdir "$parent/oncegate-package-$$" 2>/dev/null || cannot_run "the service needs a new control group"
  groups+=("$parent/oncegate-package-$$")
done

# Units that would change the machine, or wait for hardware.
for unit in systemd-{sysctl,binfmt,udevd,udev-trigger,modules-load,random-seed,remount-fs,timesyncd} \
  console-getty getty@tty1; do
  ln -sf /dev/null "$root/etc/systemd/system/$unit.service"
done

# machine ROOT MOUNT...: becomes systemd in ROOT. Run it in new namespaces.
machine() {
  set -e
  root=$1
  ip link set lo up
  mount --bind "$root" "$root"
  mount -t proc proc "$root/proc"
  mount --bind "$root/proc/sys" "$root/proc/sys"
  mount -o remount,bind,ro "$root/proc/sys"
  for folder in dev run tmp sys; do
    mount -t tmpfs -o mode=755 tmpfs "$root/$folder"
  done
  for device in null zero full random urandom; do
    touch "$root/dev/$device"
    mount --bind "/dev/$device" "$root/dev/$device"
  done
  mkdir "$root/dev/pts" "$root/dev/shm"
  ln -s pts/ptmx "$root/dev/ptmx"
  mount -t devpts -o newinstance devpts "$root/dev/pts"
  mkdir -p "$root/sys/fs/cgroup"
  if [[ $* == *name=systemd* ]]; then
    mount -t tmpfs -o mode=755 tmpfs "$root/sys/fs/cgroup"
    mkdir "$root/sys/fs/cgroup/systemd"
  fi
  mount "${@:2}"
  # Not `chroot`, because systemd makes further namespaces.
  cd "$root"
  pivot_root . mnt
  umount --lazy /mnt
  exec env -i container=test PATH=/usr/sbin:/usr/bin:/sbin:/bin \
    /lib/systemd/systemd systemd.unit=multi-user.target
}
export -f machine
(
  for group in "${groups[@]}"; do
    echo "$BASHPID" >"$group/cgroup.procs"
  done
  # shellcheck disable=SC2016 # the inner shell expands it
  exec unshare --mount --pid --ipc --uts --net --cgroup --fork --propagation private \
    bash -c 'machine "$@"' machine "$root" "${hierarchy[@]}"
) >"$work/systemd.log" 2>&1 &
launcher=$!

# within SECONDS COMMAND...: repeats the command until it succeeds.
within() {
  local end=$((SECONDS + $1))
  until "${@:2}" >"$work/within.log" 2>&1; do
    ((SECONDS < end)) || return 1
    sleep 0.1
  done
}
find_init() { init=$(pgrep --parent "$launcher") && [[ -n $init ]]; }
within 10 find_init || fail "systemd did not start: $(cat "$work/systemd.log")"
inside() { nsenter --target "$init" --mount --pid --ipc --uts --net --root --wd=/ "$@"; }
near() { nsenter --target "$init" --net "$@"; }
booted() { inside systemctl is-system-running | grep -qE 'running|degraded'; }
within 60 booted || fail "systemd did not boot: $(cat "$work/within.log" "$work/systemd.log")"

log() { inside journalctl --no-pager --unit oncegate | grep -vE 'request ended|lock changed' | tail -n 20; }
ready() { near curl -sf --max-time 2 http://127.0.0.1:9090/readyz; }
main_pid() { inside systemctl show --property MainPID --value oncegate; }

# Not by `near`, so that $! is the program.
nsenter --target "$init" --net "$work/oncegate" demo --listen 127.0.0.1:18080 --admin 127.0.0.1:19090 --api 127.0.0.1:9000 \
  >"$work/api.log" 2>&1 &
api=$!
# The gateway reports to systemd before it opens the ledger, so this can succeed.
inside systemctl start oncegate || true
names_causes() { log | grep -q 'volume is mounted.*ledger init'; }
within 20 names_causes || fail "it does not refuse a missing ledger: $(log)"
inside systemctl stop oncegate
! inside test -e /var/lib/oncegate/oncegate.redb || fail "a start creates a ledger"
# A relative path starts in the service's working directory.
sed -i 's|path: /var/lib/oncegate/|path: |' "$root/$conffile"
grep -q 'path: oncegate.redb' "$root/$conffile" || fail "the ledger's path has moved"
inside sh -c "$create_ledger" >"$work/command.log" 2>&1 </dev/null || fail "$(cat "$work/command.log")"
ok "the service needs a ledger, which the printed command creates"
inside systemctl enable --quiet --now oncegate || fail "$(log)"
within 20 ready || fail "it is not ready: $(log)"
inside grep -q $'^CapEff:\t0000000000000000' "/proc/$(main_pid)/status" || fail "it has capabilities"
[[ $(inside stat --format %U "/proc/$(main_pid)") == oncegate ]] || fail "it has another user"
ok "the service starts, as a user of its own"

# pay KEY [HEADER]: sends a payment and prints the status, or 000 if there is no answer.
pay() {
  near curl -s --max-time 30 -o /dev/null -w '%{http_code}\n' -H 'X-Api-Key: a' \
    -H "Idempotency-Key: $1" -H "${2:-Accept: */*}" --json '{"amount": 5, "currency": "eur"}' \
    http://127.0.0.1:8080/v1/payments
}
executions() { near curl -s http://127.0.0.1:9000/executions | grep -oE '[0-9]+' | head -n 1; }

# load NAME: sends payments and other requests until the file `stop` exists.
load() {
  local number
  for ((number = 0; ; number++)); do
    [[ ! -e $work/stop ]] || break
    pay "$1-$number" >>"$work/$1.payments"
    near curl -s --max-time 30 -o /dev/null -w '%{http_code}\n' http://127.0.0.1:8080/executions \
      >>"$work/$1.others"
  done
}

# under_load WHAT COMMAND...: runs the command while clients pay, one of them slowly. No request may
# fail, and each payment must run once.
under_load() {
  local what=$1 before clients=() client paid
  before=$(executions)
  rm -f "$work/stop" "$work"/*.payments "$work"/*.others
  pay "$what-slow" 'X-Demo: slow' >"$work/slow.payments" &
  clients+=($!)
  for client in one two three; do
    load "$what-$client" &
    clients+=($!)
  done
  sleep 1
  "${@:2}" >"$work/command.log" 2>&1 || fail "$what: $(
    cat "$work/command.log"
    log
  )"
  within 20 ready || fail "$what: it is not ready: $(log)"
  sleep 1
  touch "$work/stop"
  wait "${clients[@]}"
  if grep -vhE '^20[01]$' "$work"/*.payments "$work"/*.others; then
    fail "$what: requests failed: $(log)"
  fi
  paid=$(cat "$work"/*.payments | wc -l)
  (($(executions) - before == paid)) || fail "$what: $paid payments ran $(($(executions) - before)) times"
  ok "$what: $paid payments and $(cat "$work"/*.others | wc -l) other requests, none failed"
}

old=$(main_pid)
echo '# an edit' >>"$root/$conffile"
cp "$root/$conffile" "$work/edited.yaml"
under_load upgrade inside dpkg --force-confold --install /second.deb </dev/null
cmp "$root/$conffile" "$work/edited.yaml" || fail "the upgrade changes an edited configuration"
grep -q 'a new default' "$root/$conffile.dpkg-dist" || fail "the new default is not beside the edited file"
[[ $(main_pid) != "$old" ]] || fail "the old version still runs: $(log)"
cmp "$root/$token" "$work/token" || fail "the upgrade replaces the token"
gone() { ! inside test -e "/proc/$old"; }
within 20 gone || fail "the old process does not end"

# The way back changes the default again, so dpkg asks unless it has the flag.
old=$(main_pid)
! inside env LC_ALL=C dpkg --install /first.deb </dev/null >"$work/dpkg.log" 2>&1 || fail "dpkg asks no question"
grep -q 'conffile prompt' "$work/dpkg.log" || fail "$(cat "$work/dpkg.log")"
[[ $(main_pid) == "$old" ]] || fail "the question ends the gateway: $(log)"
inside dpkg --force-confold --install /first.deb </dev/null >"$work/dpkg.log" 2>&1 || fail "$(cat "$work/dpkg.log")"
within 20 gone || fail "the rollback does not replace the process: $(log)"
within 20 ready || fail "it is not ready after the rollback: $(log)"
cmp "$root/$conffile" "$work/edited.yaml" || fail "the rollback changes an edited configuration"
ok "--force-confold keeps an edited configuration without a question, in both directions"

old=$(main_pid)
rm "$root/$token"
sed -i '/^ *token: /d' "$root/$conffile"
under_load refusal inside dpkg --force-confold --install /second.deb </dev/null
[[ $(<"$work/command.log") == *admin-without-token*'NEXT START WILL FAIL'* ]] ||
  fail "an upgrade doesn't warn about a file that can't start: $(cat "$work/command.log")"
[[ $(main_pid) == "$old" ]] || fail "a refused file replaces the gateway: $(log)"
[[ -s $root/$token ]] || fail "an upgrade makes no token"
inside systemctl reload oncegate || fail "the new binary blocks a reload of the old process: $(log)"
cp "$work/edited.yaml" "$root/$conffile"
ok "an upgrade makes a missing token, and warns if the next start will fail"

inside systemctl reload oncegate || fail "$(log)"
old=$(main_pid)
inside sh -c "kill -KILL $old"
restarted() { [[ $(main_pid) != "$old" ]] && ready; }
within 20 restarted || fail "systemd does not restart the new process: $(log)"
[[ $(inside systemctl show --value --property RestartUSec oncegate) == 2s ]] ||
  fail "quick failures would use up systemd's limit on starts"
sed -i '/^ *token: /d' "$root/$conffile"
! inside systemctl reload oncegate 2>/dev/null || fail "a reload succeeds although the gateway refuses the file"
cp "$work/edited.yaml" "$root/$conffile"
ok "systemd reloads the new process, and restarts it after a crash"

# save TOKEN: writes the admin token as docs/operations/systemd-and-containers.md says.
save() { inside sh -c "umask 027 && echo $1 >/etc/oncegate/private/admin-token"; }
accepts() { near curl -sf -H "Authorization: Bearer $1" http://127.0.0.1:9090/api/v1/status; }
save the-first-token-of-the-test
inside systemctl reload oncegate || fail "$(log)"
within 20 accepts the-first-token-of-the-test || fail "a reload does not apply a token: $(log)"
save the-second-token-of-the-test
under_load rotation inside systemctl reload oncegate
accepts the-second-token-of-the-test >/dev/null || fail "a reload does not read the file again: $(log)"
save ''
! inside systemctl reload oncegate 2>/dev/null || fail "a reload accepts an empty secret"
accepts the-second-token-of-the-test >/dev/null || fail "a broken file ends the old secret: $(log)"
! inside runuser -u nobody -- ls /etc/oncegate/private 2>/dev/null || fail "other users see the secrets"
ok "a reload reads secrets from a folder that is closed to other users"

inside rm /etc/oncegate/private/admin-token
inside sed -i 's/file:private.admin-token/TOKEN/' /etc/oncegate/oncegate.yaml
inside sh -c 'echo TOKEN=the-token-in-the-environment >/etc/oncegate/secrets'
inside systemctl stop oncegate
inside systemctl enable --quiet --now oncegate.socket
inside systemctl start oncegate
within 20 ready || fail "it does not start with the socket: $(log)"
under_load restart inside systemctl restart oncegate
accepts the-token-in-the-environment >/dev/null || fail "it ignores the environment file: $(log)"
# The check reads a certificate by such a path, too.
openssl req -x509 -nodes -newkey ed25519 -subj /CN=ca -keyout /dev/null -out "$root/var/lib/private/oncegate/ca.pem" 2>/dev/null
chmod 644 "$root/var/lib/private/oncegate/ca.pem"
sed -i '/^upstreams:/a\  unused: { endpoints: ["https://127.0.0.1:1"], tls: { ca: ca.pem } }' "$root/$conffile"
under_load reinstall inside dpkg --force-confold --install /second.deb </dev/null
! grep -q 'WILL FAIL' "$work/command.log" || fail "the check lacks the service's variables or folder: $(cat "$work/command.log")"
inside rm /etc/oncegate/secrets

printf '[Service]\nExecStart=sleep infinity\n' >"$root/etc/systemd/system/postgresql.service"
inside systemctl daemon-reload
inside systemctl start postgresql
inside systemctl show --value --property Before postgresql | grep -qw oncegate.service ||
  fail "a shutdown stops a local store together with the gateway"
ok "the service is ordered after a local store"

inside dpkg --remove oncegate >"$work/dpkg.log" 2>&1 || fail "$(cat "$work/dpkg.log")"
! near curl -s --max-time 2 http://127.0.0.1:8080/ || fail "it still runs after its removal"
inside dpkg --purge oncegate >"$work/dpkg.log" 2>&1 || fail "$(cat "$work/dpkg.log")"
left=$(find "$root"/{etc,usr} -name '*oncegate*' -print)
[[ -z $left ]] || fail "a purge leaves $left"
[[ -n $(inside find /var/lib/private/oncegate -name oncegate.redb) ]] || fail "the stored answers are gone"
ok "a purge leaves only the stored answers"
