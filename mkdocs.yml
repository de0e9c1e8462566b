# Builds docs/ as a site: run site/build.sh. The hook reads the navigation from docs/README.md.
site_name: oncegate
site_description: An HTTP reverse proxy that makes retries safe
site_dir: target/site
hooks: [site/hook.py]

theme:
  name: material
  # The theme's own fonts come from the internet.
  font: false
  palette:
    - { media: "(prefers-color-scheme: light)", scheme: default }
    - { media: "(prefers-color-scheme: dark)", scheme: slate }
  features: [content.code.copy, navigation.sections, search.highlight]

plugins:
  - search

markdown_extensions:
  - toc: { permalink: true }
  - pymdownx.highlight
  - pymdownx.superfences:
      custom_fences:
        - name: mermaid
          class: mermaid
          format: !!python/name:pymdownx.superfences.fence_code_format

validation:
  # tests/documents.rs checks that the index lists each page.
  omitted_files: ignore
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
