"""Prints a Rust module that uses every public item of a release.

items.py FOLDER [EARLIER.rs ...]

The folder has rustdoc's JSON for all our crates. The module stops compiling if a path, a field, a variant or a
signature changes. cargo-semver-checks doesn't compare types. It leaves out the lines of the
modules of earlier releases, which are compiled anyway.
"""

import json
import sys
from pathlib import Path
from typing import Any

CRATE: dict[str, Any] = {"index": {}, "paths": {}}
PUBLIC = {}

# How many parts of its inner path a foreign type has in its public one, by crate or by name.
DEPTHS = dict.fromkeys(["core", "alloc", "std", "tokio", "tokio_util"], 2)
DEPTHS |= {"Parts": 2, "Authority": 2, "PathAndQuery": 2, "Incoming": 2, "ReasonPhrase": 2}
DEPTHS |= {"LevelFilter": 2, "Receiver": 3, "Sender": 3}
CRATES = {"core": "std", "alloc": "std", "tracing_core": "tracing"}
CRATES |= {"rustls_pki_types": "rustls::pki_types"}


class UnnamedError(Exception):
    """A type that the module can't write down."""


def renamed(node: Any, names: dict[str, str], crate: str, key: str = "") -> Any:
    """Gives each item the same id in all crates. Rustdoc numbers them in each."""
    if isinstance(node, dict):
        return {key: renamed(value, names, crate, key) for key, value in node.items()}
    if isinstance(node, list):
        return [renamed(value, names, crate, key) for value in node]
    if type(node) is int and key in {"fields", "id", "impls", "items", "tuple", "variants"}:
        return names.get(str(node), f"{crate} {node}")
    return node


def load(folder: Path) -> None:
    """Joins all crates into one."""
    for file in folder.glob("oncegate*.json"):
        crate = json.loads(file.read_text())
        names = {n: f"{'::'.join(it['path'])} {it['kind']}" for n, it in crate["paths"].items()}
        CRATE["paths"] |= {names[number]: it for number, it in crate["paths"].items()}
        for found in renamed(list(crate["index"].values()), names, file.stem):
            if found["crate_id"] == 0:
                CRATE["index"][found["id"]] = found


def item(number):
    found = CRATE["index"][str(number)]
    [(kind, inner)] = found["inner"].items()
    return found, kind, inner


def walk(number, path):
    """Yields each public path with its item."""
    for child in item(number)[2]["items"]:
        found, kind, inner = item(child)
        target, name = (inner["id"], inner["name"]) if kind == "use" else (child, found["name"])
        if str(target) in CRATE["index"] and item(target)[1] == "module":
            yield from walk(target, f"{path}::{name}")
        else:
            yield target, f"{path}::{name}"


def named(path, own):
    parts = CRATE["paths"].get(str(path["id"]), {"path": ["oncegate"]})["path"]
    if path["id"] in PUBLIC:
        name = PUBLIC[path["id"]]
    elif parts[0].startswith("oncegate"):
        raise UnnamedError
    else:
        modules = parts[1 : DEPTHS.get(parts[-1], DEPTHS.get(parts[0], 1))]
        name = "::".join([CRATES.get(parts[0], parts[0]), *modules, parts[-1]])
    angled = (path["args"] or {"angle_bracketed": {"args": []}}).get("angle_bracketed")
    if angled is None or angled.get("constraints"):
        raise UnnamedError
    types = [written(a["type"], own) if "type" in a else "'_" for a in angled["args"]]
    return f"{name}<{', '.join(types)}>" if types else name


def written(type_, own):
    """A type as source text. `own` stands for `Self`."""
    [(kind, inner)] = type_.items()
    if kind == "resolved_path":
        return named(inner, own)
    if kind == "primitive":
        return inner
    if kind == "generic" and inner == "Self":
        return own
    if kind == "borrowed_ref":
        lifetime = "'static " if inner["lifetime"] == "'static" else ""
        target = written(inner["type"], own)
        target = f"({target})" if target.startswith("dyn") else target
        return f"&{lifetime}{'mut ' * inner['is_mutable']}{target}"
    if kind == "tuple":
        return f"({', '.join(written(part, own) for part in inner)})"
    if kind == "slice":
        return f"[{written(inner, own)}]"
    if kind == "array":
        return f"[{written(inner['type'], own)}; {inner['len']}]"
    if kind == "dyn_trait":
        bounds = [named(bound["trait"], own) for bound in inner["traits"]]
        return "dyn " + " + ".join(bounds + ["'static"] * (inner["lifetime"] == "'static"))
    raise UnnamedError


def or_any(type_, own):
    try:
        return written(type_, own)
    except UnnamedError:
        return "_"


def literal(path, fields):
    pairs = (f"{item(f)[0]['name']}: any::<{or_any(item(f)[2], path)}>()" for f in fields)
    return f"let _ = {path} {{ {', '.join(pairs)} }};"


def fields_of(kind):
    """The fields of a struct or a variant. `None` if some are private."""
    if isinstance(kind, str):
        return []
    [inner] = kind.values()
    if isinstance(inner, list):
        return None if None in inner else inner
    return None if inner["has_stripped_fields"] else inner["fields"]


def is_generic(inner):
    return any("lifetime" not in p["kind"] for p in inner["generics"]["params"])


def call(path, function, own):
    inputs = [or_any(type_, own) for _, type_ in function["sig"]["inputs"]]
    if not is_generic(function):
        output = or_any(function["sig"]["output"] or {"tuple": []}, own)
        arguments = ", ".join(f"any::<{type_}>()" for type_ in inputs)
        wait = ".await" * function["header"]["is_async"]
        yield f"let _: {output} = {path}({arguments}){wait};"


def is_hidden(found):
    return {"other": "#[doc(hidden)]"} in found["attrs"]


def methods(path, numbers, own):
    for found, kind, inner in map(item, numbers):
        # A hidden method is public only for our own code.
        if kind == "function" and not is_hidden(found):
            yield from call(f"{path}::{found['name']}", inner, own)


def uses(number, path):
    found, kind, inner = item(number)
    is_closed = "non_exhaustive" not in found["attrs"]
    if kind == "function":
        yield from call(path, inner, None)
    elif kind == "constant":
        yield f"let _: {or_any(inner['type'], None)} = {path};"
    elif kind == "trait" and inner["is_dyn_compatible"] and not is_generic(inner):
        yield from methods(path, inner["items"], f"dyn {path}")
    elif kind in ("struct", "enum") and not is_generic(inner):
        if kind == "enum" and is_closed:
            variants = {f"{path}::{v['name']}": i for v, _, i in map(item, inner["variants"])}
            patterns = " | ".join(f"{name} {{ .. }}" for name in variants)
            yield f"match any::<{path}>() {{ {patterns} => {{}} }}"
            for name, variant in variants.items():
                if fields := fields_of(variant["kind"]):
                    yield literal(name, fields)
        elif is_closed and (fields := fields_of(inner["kind"])) is not None:
            yield literal(path, fields)
        elif kind == "struct" and "::" not in path and "plain" in inner["kind"]:
            for field, _, type_ in map(item, inner["kind"]["plain"]["fields"]):
                yield f"let _: {or_any(type_, path)} = any::<{path}>().{field['name']};"
        for _, _, block in map(item, inner["impls"]):
            if block["trait"] is None:
                yield from methods(path, block["items"], path)


def layer():
    """The documented items of `oncegate-tower`. Each is the same type as in `oncegate`."""
    for found, kind, inner in map(item, item("oncegate_tower module")[2]["items"]):
        if not is_hidden(found):
            assert kind == "use" and inner["id"] in PUBLIC, f"oncegate lacks {found}"
            name = inner["name"]
            yield f"use oncegate_tower::{name} as _;"
            if inner["id"] not in CRATE["index"] or not is_generic(item(inner["id"])[2]):
                yield f"const _: fn(oncegate_tower::{name}) -> {PUBLIC[inner['id']]} = |same| same;"


def main():
    load(Path(sys.argv[1]))
    paths = sorted(walk("oncegate module", "oncegate"), key=lambda pair: pair[1])
    PUBLIC.update((n, p.removeprefix("oncegate::")) for n, p in paths)
    earlier = {n.strip() for name in sys.argv[2:] for n in Path(name).read_text().splitlines()}
    which = "the public items that are new in" if earlier else "every public item of"
    print(f"//! Uses {which} a release. Generated by `items.py`: don't edit it.")
    print(
        '#![allow(warnings, clippy::all, clippy::pedantic, clippy::restriction, reason = "generated")]'
    )
    print("use oncegate::*;\nfn any<T>() -> T { unreachable!() }")
    for index, (number, path) in enumerate(paths):
        if f"use {path} as _;" not in earlier:
            print(f"use {path} as _;")
        # In hidden modules, new members of another crate's types are `pub` for our own crates.
        is_internal = earlier and number.startswith("oncegate_") and path.count("::") > 1
        if number in CRATE["index"] and not is_internal:
            lines = [n for n in uses(number, path.removeprefix("oncegate::")) if n not in earlier]
            if lines:
                print(f"async fn item_{index}() {{", *lines, sep="\n    ", end="\n}\n")
    for line in layer():
        if line not in earlier:
            print(line)


main()
