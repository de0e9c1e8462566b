# Compares two builds by pairs of rounds. Fields: case, `old` or `new`, requests/s, CPU time per request (µs).
# The two runs of a pair follow each other, so a slow minute of the machine hits both.

function add(name, field, number) {
    value[name, field, rounds[name]] = number
}

# The value that this share of the pairs doesn't exceed.
function quantile(name, field, share,    i, j, below, best) {
    for (i = 1; i <= rounds[name]; i++) {
        below = 0
        for (j = 1; j <= rounds[name]; j++) below += value[name, field, j] <= value[name, field, i]
        if (below >= share * rounds[name] && (best == "" || value[name, field, i] < best))
            best = value[name, field, i]
    }
    return best
}

function spread(name, field) {
    return sprintf("%.2f (%.2f to %.2f)", median(name, field), quantile(name, field, 0.25),
        quantile(name, field, 0.75))
}

function if_first(name) { return name in rounds ? sprintf("%.2f", median(name, "ratio")) : "–" }

$1 == "warm-up" { next }

{
    rate[$1, $2] = $3
    cpu[$1, $2] = $4
    if (!($1 in first)) {
        first[$1] = $2
        next
    }
    if (!($1 in rounds)) order[++cases] = $1
    rounds[$1]++
    rounds[$1 " " first[$1]]++
    add($1, "ratio", rate[$1, "new"] / rate[$1, "old"])
    add($1 " " first[$1], "ratio", rate[$1, "new"] / rate[$1, "old"])
    add($1, "cost", cpu[$1, "new"] / cpu[$1, "old"])
    add($1, "old rate", rate[$1, "old"])
    add($1, "new rate", rate[$1, "new"])
    add($1, "old cpu", cpu[$1, "old"])
    add($1, "new cpu", cpu[$1, "new"])
    delete first[$1]
}

END {
    if (!cases) exit
    print "\nNew against old. Each ratio is the median of the pairs, with their middle half in brackets.\n"
    print "| case | old/s | new/s | × rate | if old ran first | if new ran first | old µs | new µs | × CPU time |"
    print "|---|--:|--:|--:|--:|--:|--:|--:|--:|"
    for (i = 1; i <= cases; i++) {
        name = order[i]
        printf "| %s | %.0f | %.0f | %s | %s | %s | %.1f | %.1f | %s |\n", name, median(name, "old rate"),
            median(name, "new rate"), spread(name, "ratio"), if_first(name " old"), if_first(name " new"),
            median(name, "old cpu"), median(name, "new cpu"), spread(name, "cost")
    }
}
