# The table of search.sh about `keys list`. Each line has a case and a value.

{ value[$1, 2, ++rounds[$1]] = $2 }
$2 > highest[$1] { highest[$1] = $2 }

function of(label) { return median(name " list-" label, 2) }

END {
    print "| ledger | keys | search | json | csv | table | 5xx | memory | beside/alone |"
    print "|---|---:|---:|---:|---:|---:|---:|---:|---:|"
    count = split(names, all, " ")
    for (row = 1; row <= count; row++) {
        name = all[row]
        search = of("search")
        printf "| %s | %d | %.2f s | %.2f | %.2f | %.2f | %.2f | %.0f MiB | %s |\n", name, of("keys"), search,
            of("json") / search, of("csv") / search, of("table") / search, of("5xx") / search,
            highest[name " list-memory"] / 1024,
            rounds[name " list-alone"] ? sprintf("%.2f", of("beside") / of("alone")) : ""
    }
}
