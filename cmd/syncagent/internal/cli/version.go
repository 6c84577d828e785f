package cli

import (
	"fmt"
	"runtime"
	"runtime/debug"
)

// BuildInfo describes how this binary was built. Unknown fields are "unknown".
type BuildInfo struct {
	Version  string `json:"version"`
	Commit   string `json:"commit"`
	Date     string `json:"date"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

// BuildInfo returns the version of the program, and what the Go toolchain recorded of its build.
func (p Program) BuildInfo() BuildInfo {
	b := BuildInfo{
		Version: p.Version, Commit: "unknown", Date: "unknown",
		Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH,
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = new(debug.BuildInfo)
	}
	if b.Version == "" {
		b.Version = info.Main.Version
	}
	if b.Version == "" || b.Version == "(devel)" {
		b.Version = "devel"
	}
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			b.Commit = s.Value
		case "vcs.time":
			b.Date = s.Value
		}
	}
	return b
}

// ShowVersion prints the version of the program.
func (env *Env) ShowVersion() {
	b := env.Program.BuildInfo()
	env.Show(b, func() { fmt.Fprintf(env.Stdout, "syncagent %s (%s, %s)\n", b.Version, b.Go, b.Platform) })
}
