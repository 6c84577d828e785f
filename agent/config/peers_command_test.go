package config

import (
	"os/exec"
	"testing"
)

func TestConvertedCommandsFindTheirFile(t *testing.T) {
	for _, name := range []string{"a.cfg", "it's a $file"} {
		for _, word := range []string{"{{.src}}", "'{{ .src }}'", `"{{.src }}"`, `''"{{- .src -}}"`, `"$(echo '{{.src}}')"`, `"$(:){{.src}}"`} {
			for isCheck, dir := range map[bool]string{true: "/staged/", false: "/etc/"} {
				cmd := exec.Command("sh", "-c", convertCommand(`: "'" \'; printf '%s|' `+word+" {{.dest}}", "/etc/"+name, isCheck))
				cmd.Env = []string{"SYNCAGENT_STAGED=/staged"}
				got, err := cmd.Output()
				if want := dir + name + "|/etc/" + name + "|"; err != nil || string(got) != want {
					t.Errorf("%s: got %q, %v; want %q", cmd.Args[2], got, err, want)
				}
			}
		}
	}
}
