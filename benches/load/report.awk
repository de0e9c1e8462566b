# Prints a row for each figure. Fields: its name, `old` or `new`, and the value of one round.

function shown(name,    number) {
    if (!(name in rounds)) return "–"
    number = median(name, "value")
    return sprintf(number == int(number) || number >= 100 ? "%.0f" : number >= 10 ? "%.1f" : "%.2f", number)
}

function add(name, number) { value[name, "value", ++rounds[name]] = number }

{
    if (!($1 in is_listed)) order[++figures] = $1
    is_listed[$1] = 1
    add($1 " " $2, $3)
    # The two runs of a pair follow each other, so a slow minute of the machine hits both.
    pair = rounds[$1 " " $2]
    if (($1 " old", "value", pair) in value && ($1 " new", "value", pair) in value) {
        old = value[$1 " old", "value", pair]
        if (old > 0) add($1 " ratio", value[$1 " new", "value", pair] / old)
    }
}

END {
    print "| | old | new | new ÷ old |"
    print "|---|--:|--:|--:|"
    for (i = 1; i <= figures; i++) {
        name = order[i]
        ratio = (name " ratio") in rounds ? sprintf("%.2f", median(name " ratio", "value")) : "–"
        printf "| %s | %s | %s | %s |\n", name, shown(name " old"), shown(name " new"), ratio
    }
}
