"""Runs Helm against a mock API server on loopback, which has the ConfigMaps of a rendered release.

cluster.py RENDERED HELM ARGUMENTS...
"""

import json
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import yaml

RESOURCES: dict[str, list[str]] = {
    "v1": ["ConfigMap", "Service"],
    "apps/v1": ["Deployment"],
    "policy/v1": ["PodDisruptionBudget"],
}


def responses(rendered: Path) -> dict[str, dict]:
    groups = [
        {"name": it.split("/")[0], "versions": [{"groupVersion": it, "version": "v1"}]}
        for it in RESOURCES
        if "/" in it
    ]
    found: dict[str, dict] = {
        "/version": {"major": "1", "minor": "34", "gitVersion": "v1.34.0"},
        "/api": {"versions": ["v1"]},
        "/apis": {"groups": groups},
    }
    for version, kinds in RESOURCES.items():
        resources = [
            {"name": f"{it.lower()}s", "kind": it, "namespaced": True, "verbs": ["get"]}
            for it in kinds
        ]
        found[f"/{'apis' if '/' in version else 'api'}/{version}"] = {
            "groupVersion": version,
            "resources": resources,
        }
    for it in yaml.safe_load_all(rendered.read_text()):
        if it and it["kind"] == "ConfigMap":
            it["metadata"]["annotations"] = {
                "meta.helm.sh/release-name": "api",
                "meta.helm.sh/release-namespace": "payments",
            }
            found[f"/api/v1/namespaces/payments/configmaps/{it['metadata']['name']}"] = it
    return found


def main(rendered: Path, command: list[str]) -> int:
    known = responses(rendered)

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            body = known.get(self.path.split("?")[0])
            self.send_response(200 if body else 404)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(body or {}).encode())

        def log_message(self, *_: object) -> None:
            pass

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return subprocess.call([*command, "--kube-apiserver", f"http://127.0.0.1:{server.server_port}"])


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), sys.argv[2:]))
