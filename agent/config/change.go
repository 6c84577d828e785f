package config

import (
	"bytes"
	"os"
	"slices"
	"strings"

	"syncagent/agent/api"
)

// These are the settings that `syncagent init` and `syncagent join` decide.
var (
	// networkKeys are written at the first setup even if they came from the environment, which the agent may not share.
	networkKeys = []string{"name", "network", "admins", "listen", "bootstrap"}
	// placeKeys are written only if the command has changed them.
	placeKeys = []string{"data_dir", "api.socket"}
)

// Change returns the text of a file from which old was read, with these settings in place of its own where `syncagent init` and `syncagent
// join` decide them. All else in it stays. The text is nil if nothing changes. If the result would not read as expected, the error says
// which lines to write. A setting that a variable overrides cannot change.
func (c Config) Change(old Config) (text []byte, err error) {
	text, err = readFile(c.File)
	if err != nil {
		return nil, err
	}
	// withSetting ends the text with one newline. That must not count as a change of a script in the last lines.
	text = append(bytes.TrimRight(text, "\n"), '\n')
	want := readAlone(text)
	inFile := want.config.settings()
	before := old.settings()
	environment := read("", nil, os.LookupEnv, nil)
	var lines, keys []string
	for i, s := range c.settings() {
		changed := s.yaml() != before[i].yaml()
		ofNetwork := slices.Contains(networkKeys, s.key) && (changed || old.Network == "")
		ofPlace := slices.Contains(placeKeys, s.key) && changed
		if variable := environment.sources[s.key]; variable != "" && ofNetwork && changed {
			return nil, api.Errorf(api.CodeBadConfig, "cannot change %s in %s: the variable %s overrides it", s.key, c.File, variable).
				WithHint("unset the variable, or set it to %s", s.text())
		}
		if (ofNetwork || ofPlace) && s.yaml() != inFile[i].yaml() {
			text = withSetting(text, s)
			inFile[i].value.Set(s.value)
			keys = append(keys, s.key)
			lines = append(lines, blockLines(s.key, s, 0)...)
		}
	}
	if len(keys) == 0 {
		return nil, nil
	}
	got := readAlone(text)
	if len(got.faults) > 0 || !bytes.Equal(got.config.Render(), want.config.Render()) {
		return nil, api.Errorf(api.CodeBadConfig, "cannot change %s in %s", strings.Join(keys, ", "), c.File).
			WithHint("edit the file so that it has these lines, then run this command again:\n%s", strings.Join(lines, "\n"))
	}
	return text, read(c.File, text, os.LookupEnv, nil).faults.Errors().Err(c.File)
}

// readAlone returns the settings as a text has them: without the environment, and with relative paths.
func readAlone(text []byte) *reader {
	r := newReader()
	r.yaml(text)
	r.config.addPorts()
	return r
}
