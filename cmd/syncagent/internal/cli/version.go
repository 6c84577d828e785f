package cli

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"
)

// release is the number of this release. The Makefile reads it from this line, for the program and the packages.
const release = "0.11.0"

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
	var settings []debug.BuildSetting
	if info, ok := debug.ReadBuildInfo(); ok {
		settings = info.Settings
	}
	return describeBuild(p.Version, settings)
}

// describeBuild prefers the version that the linker has set. Without one, it joins the release and the commit as the Makefile does.
// The version is always one word, because scripts take it from the output of `syncagent version` by its position.
func describeBuild(linked string, settings []debug.BuildSetting) BuildInfo {
	b := BuildInfo{
		Version: release, Commit: "unknown", Date: "unknown",
		Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH,
	}
	modified := false
	for _, s := range settings {
		switch s.Key {
		case "vcs.revision":
			b.Commit = s.Value
			b.Version = fmt.Sprintf("%s+%.8s", release, s.Value)
		case "vcs.time":
			b.Date = s.Value
		case "vcs.modified":
			modified = s.Value == "true"
		}
	}
	if modified {
		b.Version += "-dirty"
	}
	b.Version = cmp.Or(linked, b.Version)
	return b
}

// ShowVersion prints the version of the program.
func (env *Env) ShowVersion() {
	b := env.Program.BuildInfo()
	env.Show(b, func() { fmt.Fprintf(env.Stdout, "syncagent %s (%s, %s)\n", b.Version, b.Go, b.Platform) })
}
