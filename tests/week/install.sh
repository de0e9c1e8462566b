# shellcheck shell=bash
# Copies the applications of tests/week to `work`, and installs what they need. For week.sh and lint.sh.

. middleware/install.sh

cp -r --parents examples/receipts tests/week/{apps,stacks} "$work"
install_python
install_node "$work/tests/week/stacks"
