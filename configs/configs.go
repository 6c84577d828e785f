// Package configs holds the files that are installed beside the program, with tests that hold them to it. The example
// configuration is embedded, because `syncagent init` and `syncagent join` write it.
package configs

import "embed"

// Example is syncagent.yaml: every key with its default value and what it is for.
//
//go:embed syncagent.yaml
var Example []byte

// Schema is a JSON Schema of that file. Like the example, it is generated from the types of package config.
//
//go:embed syncagent.schema.json
var Schema []byte

// Units has the units of systemd, for measurements that run their commands without it.
//
//go:embed *.service
var Units embed.FS
