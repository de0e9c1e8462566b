# The case of load.sh that shows whether the sweeper keeps up.
# shellcheck shell=bash
# shellcheck disable=SC2034,SC2154 # used and set by rig.sh and load.sh

# Prints the size of the ledger `name`. ZooKeeper and etcd have several entries for a key. The rows of a
# record store don't count, because they leave by whole days.
entries() {
  case $kind in
  embedded) metric oncegate_keys_stored ;;
  zookeeper | records) tests/servers/ensemble.sh mntr 1 | awk '$1 == "zk_znode_count" { print $2 }' ;;
  postgres) tests/servers/postgres.sh sql 1 "SELECT count(*) FROM oncegate_ledger.entry" "$name" ;;
  redis) tests/servers/redis.sh cli 1 HLEN "$name:rows" ;;
  etcd)
    tests/servers/etcd.sh cli 1 get --prefix "/$name/" --limit 1 --keys-only --write-out fields --command-timeout 25s |
      awk '$1 == "\"Count\"" { print $3 }'
    ;;
  esac
}

# Succeeds if the last quarter of the samples raises the peak by less than a fifth of what its keys would
# add without a sweeper. Peaks also work for a sweeper that deletes in passes.
levels_off() {
  awk '
    { size[NR] = $1 }
    END {
      earlier = int(NR * 3 / 4)
      for (i = 1; i <= NR; i++) {
        if (size[i] > peak) peak = size[i]
        if (i == earlier) earlier_peak = peak
      }
      exit !(peak - earlier_peak < size[1] * (NR - earlier) / 5)
    }' "$dir/sizes"
}

case_level() {
  local build=new rules='retention: { completed: 1m }' rate=${RATE:-} seconds=$((${MINUTES:-10} * 60))
  local empty began elapsed size
  warm_up
  if [[ -z $rate ]]; then
    open_ledger 1
    saturate "$duration"
    close_ledgers
    figure "highest rate" "$per_second"
    rate=$((per_second / 2))
  fi
  open_ledger 1
  empty=$(entries) began=$SECONDS
  start_client rate="$rate" seconds="$seconds"
  : >"$dir/sizes"
  printf '\n| seconds at %d keys a second, %d ms away | entries in %s |\n|--:|--:|\n' "$rate" "$distance" "$kind"
  for ((elapsed = 30; elapsed <= seconds; elapsed += 30)); do
    ((SECONDS >= began + elapsed)) || sleep $((began + elapsed - SECONDS))
    size=$(entries)
    echo $((size - empty)) >>"$dir/sizes"
    echo "| $elapsed | $((size - empty)) |"
  done
  collect
  figure "payments that passed" "${got[passed]}"
  figure "payments that were refused, failed or hung" "${got[lost]}"
  figure "most entries" "$(sort -n "$dir/sizes" | tail -n 1)"
  ((got[passed] * 100 >= rate * seconds * 99)) || miss "over 1% of the payments didn't pass"
  if levels_off; then remark "$kind: the number of entries levels off."; else miss "the number of entries still grows"; fi
  close_ledgers
}
