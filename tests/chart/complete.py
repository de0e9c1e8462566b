"""Checks that the chart renders exactly the ledger, upstreams and routes of a values file.

complete.py VALUES RENDERED
"""

import sys
from pathlib import Path

import yaml


def main(values: Path, rendered: Path) -> None:
    written = yaml.safe_load(values.read_text())["config"]
    documents = yaml.safe_load_all(rendered.read_text())
    [data] = [it["data"] for it in documents if it and it["kind"] == "ConfigMap"]
    found = yaml.safe_load(data["oncegate.yaml"])
    if "zookeeper" in written["ledger"]:
        # The chart spells out these defaults of the gateway.
        written["ledger"]["zookeeper"] |= {"session_timeout": "12s", "tick_time": "2s"}
    for section in ("ledger", "upstreams", "routes"):
        if found[section] != written[section]:
            sys.exit(f"{values}: config.{section} became {found[section]}")


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]))
