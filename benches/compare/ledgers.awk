# Prints the table of one part of ledgers.sh. Fields: case, keys/s, p50, p99 (µs), memory (KiB), CPU time per
# key of the gateway and of the store (µs). A move and a failover have their seconds and their keys in place of p50 and p99.

function figure(format, label, field, unit) {
    return label in rounds ? sprintf(format, median(label, field) / unit) : "–"
}

function ratio(label, other) {
    return (label in rounds) && (other in rounds) ? sprintf("%.2f", median(label, 2) / median(other, 2)) : "–"
}

function rates(kind,    one) {
    one = kind " 1"
    printf "| %s | %s | %s | %s | %s | %s | %s | %s | %s |\n", kind, figure("%.0f", one, 2, 1),
        figure("%.1f", one, 3, 1000), figure("%.1f", one, 4, 1000), figure("%.2f", kind " alone", 3, 1000),
        ratio(one, kind " bare"), ratio(kind " 3", one), figure("%.0f", one, 6, 1), figure("%.0f", one, 7, 1)
}

function latencies(kind,    direct) {
    direct = kind " direct"
    printf "| %s | %.1f | %.1f | %.1f | %.1f |\n", kind,
        (median(kind, 3) - median(direct, 3)) / 1000, (median(kind, 4) - median(direct, 4)) / 1000,
        median(direct, 3) / 1000, median(direct, 4) / 1000
}

function bare_latencies(bare,    added) {
    added = median("zookeeper", 4) - median("zookeeper direct", 4)
    printf "| zookeeper, a bare client | %.1f | %.1f | – | – |\n", median(bare, 3) / 1000, median(bare, 4) / 1000
    printf "\nWith ZooKeeper, the added p99 is %.2f times that of the bare client.\n", added / median(bare, 4)
}

function sizes(kind, size,    label) {
    label = kind " " size
    printf "| %s | %s | %s | %s | %s | %s | %s | %s | %s |\n", kind, figure("%.0f", label " import", 4, 1),
        figure("%.0f", label, 2, 1), ratio(label, kind " small"), figure("%.0f", label, 5, 1024),
        figure("%.1f", label " import", 3, 1), figure("%.0f", label " import", 5, 1024),
        figure("%.1f", label " export", 3, 1), figure("%.0f", label " export", 5, 1024)
}

function write_back(kind,    on, off) {
    on = kind " on"
    off = kind " off"
    if (!(on in rounds)) return
    printf "| %s | %s | %s | %s | %s | %s | %s | %s |\n", kind, figure("%.0f", on, 2, 1), ratio(on, off),
        ratio(on, kind " before"), figure("%.0f", on, 5, 1024), figure("%.0f", off, 5, 1024),
        figure("%.0f", kind " failover", 4, 1), figure("%.1f", kind " failover", 3, 1)
}

{
    rounds[$1]++
    for (field = 2; field <= NF; field++) value[$1, field, rounds[$1]] = $field + 0
}

END {
    count = split(kinds, names, " ")
    if (part == "rate") {
        print "| ledger | keys/s | p50 ms | p99 ms | p50 ms alone | × bare client | three gateways × one | gateway µs | store µs |"
        print "|---|--:|--:|--:|--:|--:|--:|--:|--:|"
        for (row = 1; row <= count; row++) rates(names[row])
    } else if (part == "latency") {
        print "| ledger | added p50 ms | added p99 ms | upstream alone, p50 ms | p99 ms |"
        print "|---|--:|--:|--:|--:|"
        for (row = 1; row <= count; row++) latencies(names[row])
        if ("zookeeper bare" in rounds) bare_latencies("zookeeper bare")
    } else if (part == "write-back") {
        print "| ledger | keys/s | × off | × before | gateway MiB | MiB if off | lost keys | seconds to the next payment |"
        print "|---|--:|--:|--:|--:|--:|--:|--:|"
        for (row = 1; row <= count; row++) write_back(names[row])
    } else {
        print "| ledger | imported keys | keys/s | × small | gateway MiB | import s | MiB | export s | MiB |"
        print "|---|--:|--:|--:|--:|--:|--:|--:|--:|"
        for (row = 1; row <= count; row++) {
            sizes(names[row], "small")
            sizes(names[row], "large")
        }
    }
}
