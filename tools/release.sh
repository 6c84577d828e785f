#!/usr/bin/env bash
# The steps of a release around `make packages`. The workflow release.yml runs them, in the root of the source.
#
#   tools/release.sh check TAG      fails unless TAG names the version of this source, and CHANGELOG.md has a section for it
#   tools/release.sh try FILE.deb   installs the package, and runs a put and a mirror; needs root on a throwaway host with systemd
#   tools/release.sh publish TAG    makes the release on GitHub, with dist/SHA256SUMS and the files that it lists; needs gh
set -euo pipefail

die() {
	echo "release: $1" >&2
	exit 1
}

# news TAG prints the section of CHANGELOG.md for a tag.
news() { awk -v release="${1#v}" '/^## / { wanted = ($2 == release); next } wanted' CHANGELOG.md; }

check() {
	local file=cmd/syncagent/internal/cli/version.go release
	release=$(sed -n 's/^const release = "\(.*\)"$/\1/p' "$file")
	[ "$1" = "v$release" ] || die "the tag is $1, but $file has $release; change that number, or tag v$release"
	[ -n "$(news "$1")" ] || die "CHANGELOG.md has no section for $release; write one"
}

try() {
	[ ! -e /etc/syncagent ] || die "this host has /etc/syncagent already; use a throwaway host"
	dpkg --install "$1"
	syncagent version
	syncagent init --name trial
	systemctl enable --now syncagent
	syncagent mirror /trial /srv/trial --service trial --check true --on-change 'cp /srv/trial/greeting /srv/trial.loaded'
	syncagent put /trial/greeting hello --wait all --for triggered
	[ "$(cat /srv/trial.loaded)" = hello ] || die "the command of the mirror has not seen the value"
	echo "$1 works"
}

publish() {
	local files
	check "$1"
	(cd dist && sha256sum --check --quiet SHA256SUMS)
	mapfile -t files < <(awk '{ print "dist/" $2 }' dist/SHA256SUMS)
	gh release create "$1" --verify-tag --title "syncagent ${1#v}" --notes "$(news "$1")" dist/SHA256SUMS "${files[@]}"
}

case $#:${1:-} in
2:check | 2:try | 2:publish) "$1" "$2" ;;
*) die "usage: tools/release.sh check TAG | try FILE.deb | publish TAG" ;;
esac
