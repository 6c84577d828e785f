package convert

import (
	"strings"
	"testing"
)

func TestJSONMustBeUnicode(t *testing.T) {
	for format, text := range map[string]string{
		"json":       `{"op": "put", "path": "/aTEXT", "value": "\ufffd"}`,
		"consul":     `[{"key": "aTEXT", "flags": 0, "value": "YQ=="}]`,
		"kubernetes": `{"apiVersion": "v1", "kind": "List", "items": [{"kind": "ConfigMap", "data": {"a": "TEXT"}}]}`,
		"vault":      `{"lease_duration": 0, "data": {"a": "TEXT"}}`,
		"yaml":       `{"a": "TEXT"}`,
	} {
		for _, bad := range []string{"caf\xe9", `\ud83d`, `\ude80\ud83d`} {
			if got, err := read(strings.Replace(text, "TEXT", bad, 1), format); err == nil {
				t.Errorf("%s with %q gives %q", format, bad, got)
			}
		}
		got, err := read(strings.Replace(text, "TEXT", `\ud83d\ude80\\ud83d`+"\ufffd", 1), format)
		if err != nil || !strings.Contains(got, "\U0001f680\\ud83d\ufffd") {
			t.Errorf("%s: got %q, %v", format, got, err)
		}
	}
	if got, err := read(`{"header": {"a": "`+"\xe9"+`"}, "kvs": [{"key": "YQ==", "value": "YQ=="}]}`, "etcd"); err == nil {
		t.Errorf("etcd gives %q", got)
	}
}

func TestKubernetesLeavesNoValuesOut(t *testing.T) {
	const secret = "apiVersion: v1\nkind: Secret\ndata: {a: YQ==}\n"
	for text, want := range map[string]string{
		secret + "type: Opaque\nimmutable: true\nmetadata: {labels: {a: b}}\n---\n": "",
		secret + "stringdata: {b: c}":                                    "no field stringdata",
		secret + "binaryData: {b: YQ==}":                                 "no field binaryData",
		secret + "metadata:\n  stringData: {b: c}":                       "no field metadata.stringData",
		secret + "---\nKind: Secret\ndata: {b: YQ==}":                    "no kind",
		"kind: ConfigMap\nstringData: {b: c}":                            "no field stringData",
		"kind: List\nitems: [{kind: Secret, Data: {b: YQ==}}]":           "no field Data",
		`{"kind": "Secret", "string_data": {"b": "c"}}`:                  "no field string_data",
		`{"kind": "SecretList", "items": [{"string_data": {"b": "c"}}]}`: "no field string_data",
	} {
		_, err := read(text, "kubernetes")
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
