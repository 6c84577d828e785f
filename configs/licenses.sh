#!/bin/sh
# Writes PROGRAM-licenses.txt: our licence, and the licences and notices of Go and of every module that is linked into the program.
# It reads them from the module cache, and fails if a module has none.
#
# usage, in the root of the source: configs/licenses.sh PROGRAM
set -eu
program=${1:?usage: configs/licenses.sh PROGRAM}
go=${GO:-go}
out=$program-licenses.txt
trap 'rm -f "$out.$$"' EXIT

# section TITLE FILE
section() {
	printf '\n======== %s\n\n' "$1"
	cat "$2"
}

# notices lists the files of a module. Those in its subdirectories are for code that it has taken from others.
notices() (
	cd "$1"
	find . -type f | grep -iE '/(licen[cs]e|unlicense|copying|copyright|notice|patents)[^/]*$' |
		grep -vE '/(testdata|\.github)/|\.(go|sh)$' | LC_ALL=C sort
)

built=$("$go" version -m "$program")
# shellcheck disable=SC2046 # one word for each module
modules=$("$go" list -m -f '{{.Path}}@{{.Version}} {{.Dir}}' $(echo "$built" | awk '$1 == "dep" { print $2 }'))
# Distributions move the licence out of GOROOT. The Go project's modules have the same one.
of_go=$("$go" env GOROOT)
[ -e "$of_go/LICENSE" ] || of_go=$("$go" list -m -f '{{.Dir}}' golang.org/x/sys)

{
	echo 'The licences of syncagent and of the code that is linked into it. The modules are unchanged.'
	echo 'To get the source of one, run: go mod download MODULE@VERSION'
	section syncagent LICENSE
	section 'the Go runtime and standard library' "$of_go/LICENSE"
	echo "$modules" | while read -r module dir; do
		files=$(notices "${dir:?$module is not in the module cache: run go mod download}")
		if [ -z "$files" ]; then
			echo "$0: $module has no licence file in $dir: find out whether it may be shipped" >&2
			exit 1
		fi
		echo "$files" | while read -r file; do section "$module, ${file#./}" "$dir/$file"; done
	done
} >"$out.$$"
chmod 644 "$out.$$"
mv "$out.$$" "$out"
