package convert

import (
	"bytes"
	"encoding/json"
)

func isVault(s *start) bool { return s.has("lease_duration") && s.has("data") }

// readVault reads what `vault kv get -format=json` writes. Version 2 of that engine has the values one level deeper. Values that are not
// strings are stored as JSON, and null as an empty value.
func readVault(p *pairs) error {
	text, err := p.text()
	if err != nil {
		return err
	}
	var r struct {
		Data map[string]json.RawMessage `json:"data"`
	}
	d := json.NewDecoder(bytes.NewReader(text))
	if err := d.Decode(&r); err != nil {
		return badJSON(d, err)
	}
	if d.More() {
		return errorf("it has several secrets of Vault, which do not say their paths").
			WithHint("import each below its own prefix: vault kv get -format=json PATH | syncagent import - PREFIX")
	}
	if err := checkUnicode(text[:d.InputOffset()]); err != nil {
		return err
	}
	if r.Data["current_version"] != nil && r.Data["versions"] != nil {
		return errorf("it has the metadata of a secret, and no value").WithHint("use `vault kv get -format=json` without metadata")
	}
	raw := r.Data
	if deeper := r.Data["data"]; deeper != nil && r.Data["metadata"] != nil {
		raw = nil
		if err := json.Unmarshal(deeper, &raw); err != nil {
			return at("data of data", explainJSON(err))
		}
	}
	if len(raw) == 0 {
		return errorf("this secret of Vault has no values").WithHint("its latest version may be deleted")
	}
	values := map[string]string{}
	for name, value := range raw {
		var s string // null leaves it empty
		var compact bytes.Buffer
		if json.Unmarshal(value, &s) == nil {
			values[name] = s
		} else if err := json.Compact(&compact, value); err == nil {
			values[name] = compact.String()
		}
	}
	p.secret = true
	return p.addAll("", "Vault", values)
}
