# shellcheck shell=sh
# The version of the packages that the checkout in $root builds, and that version's part of the changelog.

# package_version TIME: the plain version for a release. Other builds sort before it, by their time.
package_version() {
  if is_release; then
    plain_version
  else
    echo "$(plain_version)~$(date -u -d "@$1" +%Y%m%d%H%M%S).$(git_here rev-parse --short=7 HEAD || echo unknown)"
  fi
}

is_release() {
  ! has_changes || return 1
  changelog_section | sed 1q | grep -Eq '[0-9]{4}-[0-9]{2}-[0-9]{2}' ||
    [ -n "$(git_here tag --points-at HEAD --list "v$(plain_version)")" ]
}

# The section begins with a heading such as "## 1.2.0", "## 1.2.0 (2031-04-05)" or "## [1.2.0] - 2031-04-05".
changelog_section() {
  awk -v version="$(plain_version)" '
    /^## / { name = $2; gsub(/[][,:\r]/, "", name); is_inside = name == version }
    is_inside' "$root/CHANGELOG.md"
}

plain_version() { version_in "$root"; }
version_in() { node -p 'require(process.argv[1]).version' "$1/package.json"; }
git_here() { git -c safe.directory="$root" -C "$root" "$@" 2>/dev/null; }
has_changes() { [ -n "$(git_here status --porcelain --untracked-files=no)" ]; }
build_time() { if has_changes; then date +%s; else git_here log -1 --format=%ct || date +%s; fi; }
