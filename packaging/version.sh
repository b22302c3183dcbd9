# shellcheck shell=sh
# The version of the packages that the checkout in $root builds, and that version's part of the changelog.

# package_version TIME: the plain version for a release. Other builds sort before it, by their time.
package_version() {
  if is_release; then
    plain_version
  else
    echo "$(plain_version)~$(digits_of "$1").$(git_here rev-parse --short=7 HEAD || echo unknown)"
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

released_etcd() { sed -n 's/^released=//p' "$root/scripts/fetch-etcd.sh"; }
# is_current_etcd VERSION: whether it is the last release's etcd, or a later 3.5.
is_current_etcd() { printf '%s\n' "$(released_etcd)" "$1" 3.6 | sort -CV; }

plain_version() { version_in "$root"; }
version_in() { node -p 'require(process.argv[1]).version' "$1/package.json"; }
git_here() { git -c safe.directory="$root" -C "$root" "$@" 2>/dev/null; }
has_changes() { [ -n "$(git_here status --porcelain --untracked-files=no)" ]; }
# The date of macOS has other options than that of Linux.
digits_of() { node -p 'new Date(process.argv[1] * 1000).toISOString().replace(/\D/g, "").slice(0, 14)' "$1"; }

# The time of the last commit or change. So a checkout that has not changed again builds the same version.
build_time() {
  committed=$(git_here log -1 --format=%ct) || committed=0
  { git_here diff -z --name-only HEAD || (cd "$root" && find bin docs packaging src package.json -print0); } | node -e '
    const { readFileSync, statSync } = require("node:fs");
    const { dirname, join } = require("node:path");
    const [, root, committed] = process.argv;
    // A removed file has changed its directory.
    const timeOf = (path) => statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? timeOf(dirname(path));
    const names = readFileSync(0, "utf8").split("\0").filter(Boolean);
    const times = names.map((name) => Math.floor(timeOf(join(root, name)) / 1000));
    process.stdout.write(`${Math.max(committed, ...times)}\n`);
  ' "$root" "$committed"
}
