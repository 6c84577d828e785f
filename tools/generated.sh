#!/bin/sh
# Fails if the API code in the work tree is not what its .proto files give. Tests check the rest of what `make proto` writes.
set -eu
cd "$(dirname "$0")/.."

sums() { find . -name '*.pb.go' -o -name '*.connect.go' | sort | xargs -r sha256sum; }

before=$(sums)
make -s protobuf
if [ "$(sums)" != "$before" ]; then
	echo 'generated code was out of date: commit what `make proto` wrote' >&2
	exit 1
fi
