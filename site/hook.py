"""An MkDocs hook that builds the site from pages that are written to be read on a code host."""

import logging
import os
import posixpath
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.exceptions import PluginError
from mkdocs.structure.files import File, Files, InclusionLevel
from mkdocs.structure.pages import Page
from mkdocs.utils import get_relative_url

log = logging.getLogger("mkdocs.hooks.oncegate")

REPOSITORY = Path(__file__).resolve().parent.parent
DOCS = REPOSITORY / "docs"
# The site's folder for files from outside docs/.
FILES = "files"
MERMAID = "assets/mermaid/mermaid.min.js"
STYLE = "assets/manual.css"
LIST_ITEM = re.compile(r"(?:[-*]|\d+\.) +")
FILE_LINK = re.compile(r"\[((?:[^\[\]`]|`[^`]*`)+)\]\(([^)#:]+)(#[^)]*)?\)")
FENCED_CODE = re.compile(r"(?ms)(^ *```.*?^ *```$)")
RECIPE_LINK = re.compile(r"\]\((?:\.\./)+(config/recipes/[\w-]+\.yaml)\)")


def slugify(heading: str, separator: str) -> str:
    """Returns the anchor that GitHub gives a heading."""
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", separator)


def uri_of(path: Path) -> str:
    """Returns the place of a file of the repository among the site's sources."""
    if path.is_relative_to(DOCS):
        return path.relative_to(DOCS).as_posix()
    suffix = "" if path.suffix == ".md" else ".md"
    return f"{FILES}/{path.relative_to(REPOSITORY).as_posix()}{suffix}"


def path_of(uri: str) -> Path:
    """The inverse of `uri_of`."""
    if not uri.startswith(f"{FILES}/"):
        return DOCS / uri
    path = REPOSITORY / uri.removeprefix(f"{FILES}/")
    return path if path.exists() else path.with_suffix("")


def linked_files() -> set[Path]:
    """Finds the files outside docs/ that a reader can reach by links."""
    found: set[Path] = set()
    pages = list(DOCS.rglob("*.md"))
    while pages:
        page = pages.pop()
        for _, name, _ in FILE_LINK.findall(FENCED_CODE.sub("", page.read_text(encoding="utf-8"))):
            path = (page.parent / name).resolve()
            is_outside = path.is_relative_to(REPOSITORY) and not path.is_relative_to(DOCS)
            if is_outside and path.is_file() and path not in found:
                found.add(path)
                pages += [path] if path.suffix == ".md" else []
    return found


def as_page(path: Path) -> str:
    """Returns a Markdown file as it is, and shows any other file as code."""
    text = path.read_text(encoding="utf-8")
    if path.suffix == ".md":
        return text
    fence = "`" * max([3, *(len(run) + 1 for run in re.findall("`+", text))])
    name = path.relative_to(REPOSITORY).as_posix()
    return f"# `{name}`\n\n{fence}{path.suffix[1:]}\n{text.rstrip()}\n{fence}\n"


def navigation() -> list[Any]:
    """Reads the navigation from the index: its headings, its bold lines and its lists."""
    top: list[Any] = [{"Contents": "README.md"}]
    section = group = top
    seen = set()
    for line in (DOCS / "README.md").read_text(encoding="utf-8").splitlines():
        if line.startswith("## "):
            section = group = []
            top.append({line.removeprefix("## "): section})
        elif title := re.fullmatch(r"\*\*([^*]+)\*\*", line):
            group = []
            section.append({title[1]: group})
        for page in re.findall(r"\]\(([\w./-]+\.md)\)", line):
            if line.startswith("- ") and page not in seen:
                seen.add(page)
                group.append(uri_of((DOCS / page).resolve()))
    return [entry for entry in top if isinstance(entry, str) or all(entry.values())]


def on_config(config: MkDocsConfig) -> None:
    config.mdx_configs["toc"]["slugify"] = slugify
    config.extra_css.append(STYLE)
    config.nav = navigation()


def on_files(files: Files, config: MkDocsConfig) -> None:
    folder = os.environ.get("ONCEGATE_MERMAID")
    if not folder:
        raise PluginError("ONCEGATE_MERMAID is not set. Build the site with site/build.sh.")
    for name in ["mermaid.min.js", "LICENSE"]:
        uri = posixpath.join(posixpath.dirname(MERMAID), name)
        files.append(File.generated(config, uri, abs_src_path=os.path.join(folder, name)))
    style = Path(__file__).with_name(posixpath.basename(STYLE))
    files.append(File.generated(config, STYLE, abs_src_path=str(style)))
    for path in linked_files():
        uri, inclusion = uri_of(path), InclusionLevel.INCLUDED
        files.append(File.generated(config, uri, content=as_page(path), inclusion=inclusion))


def indent_lists(markdown: str) -> Iterator[str]:
    """Indents the content of list items by four spaces, and puts a blank line before a list.

    GitHub needs neither, but Python-Markdown needs both.
    """
    # The column at which the content of each open list item starts.
    columns: list[int] = []
    is_code = follows_block = False
    for line in markdown.splitlines():
        text = line.lstrip(" ")
        indent, depth = len(line) - len(text), len(columns)
        while text and not is_code and columns and indent < columns[-1]:
            columns.pop()
        item = None if is_code else LIST_ITEM.match(text)
        if item and (follows_block or (depth == 0 and re.match(r"[-*]|1\.", text))):
            yield ""
        if item or not text:
            follows_block = not text and bool(columns)
        yield "    " * len(columns) + line[columns[-1] if columns else 0 :] if text else ""
        if item:
            columns.append(indent + item.end())
        is_code ^= text.startswith("```")


def is_searched(page: Page) -> bool:
    """Leaves out what the index doesn't list, like decision records, which would outrank answers."""
    return page.is_homepage or page.parent is not None


def with_recipes(prose: str) -> str:
    """Adds the text of each recipe below the paragraph that links to it. Lists and tables get none."""
    blocks = []
    for block in prose.split("\n\n"):
        blocks.append(block)
        start = block.lstrip("\n")
        if start.startswith(("|", " ")) or LIST_ITEM.match(start):
            continue
        for file in (REPOSITORY / path for path in RECIPE_LINK.findall(block)):
            # The caller warns about a link to a missing file.
            if file.exists():
                blocks.append(f"```yaml\n{file.read_text(encoding='utf-8')}```\n")
    return "\n\n".join(blocks)


def on_page_markdown(markdown: str, page: Page, config: MkDocsConfig, files: Files) -> str:
    """Points each link to its file's page. A folder has no page, so the site shows its path."""
    uri = page.file.src_uri
    source = path_of(uri)
    if not is_searched(page):
        page.meta["search"] = {"exclude": True}
    if source.suffix != ".md":
        return markdown

    def replace(link: re.Match[str]) -> str:
        label, name, anchor = link.groups("")
        target = (source.parent / name).resolve()
        if not target.exists() or not target.is_relative_to(REPOSITORY):
            log.warning("%s links to %s, which is not in the repository", source, name)
            return link[0]
        if target.is_dir():
            path = target.relative_to(REPOSITORY).as_posix()
            return f"`{path}`" if path.endswith(label.strip("`")) else f"{label} (`{path}`)"
        relative = posixpath.relpath(uri_of(target), posixpath.dirname(uri) or ".")
        return f"[{label}]({relative}{anchor})"

    # Every second part is fenced code.
    parts = FENCED_CODE.split("\n".join(indent_lists(markdown)))
    parts[::2] = [FILE_LINK.sub(replace, with_recipes(part)) for part in parts[::2]]
    return "".join(parts)


def on_page_content(html: str, page: Page, config: MkDocsConfig, files: Files) -> str:
    # In a table, GitHub reads `\|` as `|` even in code.
    html = re.sub(r"<td>.*?</td>", lambda cell: cell[0].replace(r"\|", "|"), html)
    if 'class="mermaid"' in html:
        # The theme downloads Mermaid unless the page has already loaded it.
        html += f'<script src="{get_relative_url(MERMAID, page.url)}"></script>'
    return html
