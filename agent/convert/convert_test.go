package convert

import (
	"errors"
	"io"
	"strings"
	"testing"

	"syncagent/agent/api"
)

// read returns the values of an input as NAME=VALUE, with a star if only the owner may read them.
func read(text, format string) (string, error) {
	var b strings.Builder
	err := Read(strings.NewReader(text), format, func(v *Value) error {
		value, err := io.ReadAll(v.Content)
		b.WriteString(v.Name + "=" + string(value))
		if v.Secret {
			b.WriteByte('*')
		}
		b.WriteByte(';')
		return err
	})
	return b.String(), err
}

const configMap = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: NAME}\ndata:\n  "

func manifest(name, data string) string {
	return strings.Replace(configMap, "NAME", name, 1) + data + "\n"
}

// TestEveryValueIsRead holds that nothing of an input is lost on the way, and that text is not changed.
func TestEveryValueIsRead(t *testing.T) {
	for _, tc := range []struct{ name, format, in, want string }{
		{"empty document in the middle", "", manifest("a", "x: '1'") + "---\n# Source: extra.yaml\n---\n" + manifest("b", "x: '1'"), "a/x=1;b/x=1;"},
		{"empty document first", "", "---\n---\n" + manifest("a", "x: '1'"), "x=1;"},
		{"numbers without quotes", "", manifest("a", "a: 1.10\n  b: 0123\n  c: 1_000\n  d: 0x1F\n  e: true"), "a=1.10;b=0123;c=1_000;d=0x1F;e=true;"},
		{"only line breaks", "", manifest("a", "x: |2+\n\n\n  y: z"), "x=\n\n;y=z;"},
		{"list without kinds", "", `{"apiVersion":"v1","kind":"SecretList","items":[{"metadata":{"name":"a"},"data":{"x":"MQ=="}}]}`, "a/x=1*;"},
		{"stringData before data", "", `{"apiVersion":"v1","kind":"Secret","data":{"x":"MQ=="},"stringData":{"x":"2"}}`, "x=2*;"},
		{"the same twice", "", `[{"key":"a","flags":0,"value":"MQ=="}][{"key":"a","flags":0,"value":"MQ=="}]`, "a=1;"},
		{"a name twice beside an escape", "", `{"lease_duration":0,"data":{"a":"1","a":"\u0032"}}`, "a=2*;"},
		{"null of Vault", "", `{"lease_duration":0,"data":{"a":null,"b":{"c": [1, 2]}}}`, `a=*;b={"c":[1,2]}*;`},
		{"the last line of an env file", "env", "A=y\nA=x\nB=#fff\n", "A=x;B=#fff;"},
		{"names in YAML", "yaml", "db:\n  host: db1\n  port: 5432\nversion: 1.10\nempty:\nhosts: [a, 1.10, {b: true}]\n", `db/host=db1;db/port=5432;empty=;hosts=["a",1.10,{"b":true}];version=1.10;`},
		{"merge keys", "yaml", "a: &a {p: 1, h: x}\nb: &b {p: 2, q: 3}\nc: {p: 9, <<: [*a, *b]}\nd: {<<: [*b, *a]}\n", "a/h=x;a/p=1;b/p=2;b/q=3;c/h=x;c/p=9;c/q=3;d/h=x;d/p=2;d/q=3;"},
		{"merge in a list", "yaml", "a: &a {p: 1}\nl: [{<<: *a, q: 2}, {'<<': 1}]\n", `a/p=1;l=[{"p":1,"q":2},{"\u003c\u003c":1}];`},
		{"scalars in a list", "yaml", "l: [True, FALSE, yes, ~, 0755, '1', !!str 2, {}, []]\n", `l=[true,false,"yes",null,"0755","1","2",{},[]];`},
		{"names as they are written", "yaml", "n: 1\nno: 2\n1.1: 3\n1.10: 4\n", "1.1=3;1.10=4;n=1;no=2;"},
		{"known tags", "yaml", "a: !!binary aGk=\nb: !unsafe '{{ x }}'\nc: 'null'\nd: null\n", "a=hi;b={{ x }};c=null;d=;"},
		{"documents of Kubernetes", "kubernetes", "kind: Secret\nmetadata: {name: a}\nstringData: {x: &v '!', y: *v}\n---\n---\nkind: ConfigMap\nmetadata: {name: b}\ndata: {z: a && b}\n",
			"a/x=!*;a/y=!*;b/z=a && b;"},
		{"empty documents", "yaml", "---\n---\ne: 1\n---\n# the end\n", "e=1;"},
		{"anchors", "yaml", "a: &none\nb: *none\nc: &unused 1\nd: '&abc'\n", "a=;b=;c=1;d=&abc;"},
		{"paths as names", "yaml", "/db/host: db1\nl: [{example.io/role: web}]\n", `db/host=db1;l=[{"example.io/role":"web"}];`},
		{"escapes of JSON", "yaml", `{"u":"a:\/\/b","s":"\ud83d\udcbb","n":1.10,"z":null,"l":[1e3,"1",true,{"b":null}]}`, `l=[1e3,"1",true,{"b":null}];n=1.10;s=💻;u=a://b;z=;`},
		{"names in JSON", "yaml", `{"a": {"b": "1"}}`, "a/b=1;"},
	} {
		if got, err := read(tc.in, tc.format); got != tc.want || err != nil {
			t.Errorf("%s: %q, %v; want %q", tc.name, got, err, tc.want)
		}
	}
}

// TestNoValuePassesBeforeAnError holds that an invalid input changes nothing, that the error says what to do, and quotes no value.
func TestNoValuePassesBeforeAnError(t *testing.T) {
	both := `{"apiVersion":"v1","kind":"List","items":[{"kind":"ConfigMap","metadata":{"name":"app","namespace":"shop"},"data":{"c":"hunter2"}},` +
		`{"kind":"Secret","metadata":{"name":"app","namespace":"shop"},"stringData":{"c":"s"}}]}`
	for _, tc := range []struct{ name, format, in, want string }{
		{"one name in two kinds", "", both, "two values for app/c: of the ConfigMap shop/app and of the Secret shop/app"},
		{"one name in two namespaces", "", `[{"key":"a","flags":0,"value":"MQ==","namespace":"x"},{"key":"a","flags":0,"value":"Mg==","namespace":"y"}]`, "of the namespace x and of the namespace y"},
		{"plain values", "", `[{"key":"app/mode","value":"prod"},{"key":"app/port","value":"5432"}]`, "no export of Consul"},
		{"SOPS in Kubernetes", "", manifest("a", "ok: '1'\n  x: ENC[AES256_GCM,data:hunter2]"), "the value of x is encrypted"},
		{"SOPS in env", "env", "A=1\nB=ENC[AES256_GCM,data:hunter2,type:str]\n", "the value of B is encrypted"},
		{"SOPS in YAML", "", "a: ENC[AES256_GCM,data:hunter2]\nsops: {}\n", "encrypted by SOPS"},
		{"Ansible Vault", "", "$ANSIBLE_VAULT;1.1;AES256\n3339\n", "encrypted by Ansible Vault"},
		{"Ansible Vault in YAML", "yaml", "a: !vault |\n  $ANSIBLE_VAULT;1.1;AES256\n  3339\n", "the value of a is encrypted"},
		{"unknown tag", "yaml", "a: 1\npassword: !secret db\n", "line 2: the value of password has a tag"},
		{"password like a tag", "yaml", "l: [{a: !hunter2 }]\n", "has a tag"},
		{"tag of the document", "yaml", "--- !foo\na: 1\n", "line 1: the document has a tag"},
		{"tag of a mapping", "yaml", "a: !include {b: hunter2}\n", "has a tag"},
		{"name twice in YAML", "yaml", "a: hunter2\na: hunter2\n", `line 2: the name "a" is already set`},
		{"name twice in JSON", "yaml", "{\"a\": 1,\n\"a\": 2}", `line 2: the name "a" is already set`},
		{"half a character", "yaml", `{"a": "hunter2\ud83d"}`, "half of a character"},
		{"half a character in a later line", "yaml", "{\"a\": 1,\n\n\"b\": \"hunter2\\ud83d\"}", "line 3: an escape"},
		{"half a character beside U+FFFD", "yaml", `{"a": "\ufffd\\u", "b": "hunter2\udc00"}`, "half of a character"},
		{"second document", "yaml", "a: 1\n---\nb: hunter2\n", "line 2: a second document begins"},
		{"password like an anchor", "yaml", "a: 1\npassword: &hunter2\n", "line 2: an anchor (&NAME) has no value"},
		{"anchor in a Secret", "kubernetes", "kind: Secret\n---\nkind: Secret\nstringData:\n  a: &hunter2\n", "line 5: an anchor (&NAME) has no value"},
		{"tag in a Secret", "kubernetes", "kind: Secret\nstringData:\n  a: !hunter2 b\n", "line 3: a value has a tag"},
		{"anchor in a list", "yaml", "l:\n- &hunter2\n- b\n", "line 2: an anchor (&NAME) has no value"},
		{"name with a slash", "yaml", "labels:\n  example.io/role: hunter2\n", `line 2: the name "example.io/role" has a slash`},
		{"bytes in a list", "yaml", "l: [!!binary 6Q==]\n", "not UTF-8"},
		{"merge of a text", "yaml", "a: {<<: hunter2}\n", "<< needs names"},
		{"endless list", "yaml", "a: &a [*a]\n", "too large"},
		{"endless merge", "yaml", "a: &a {<<: *a}\n", "too large"},
		{"aliases of aliases", "yaml", "a: &a [" + strings.Repeat("x", 1<<20) + "]\nb: &b [" + strings.Repeat("*a,", 9) + "]\nc: [" + strings.Repeat("*b,", 9) + "]\n", "too large"},
		{"list of JSON", "yaml", `["hunter2"]`, "no names with values"},
		{"remark for a value", "env", "A=1\nDEBUG=   # set to 1\n", "line 2: the value of DEBUG may end before the #"},
		{"remark after a tab", "env", "PORT=8080\t# web\n", "line 1: the value of PORT may end before the #"},
		{"doubled key", "", manifest("a", "x: hunter2\n  x: hunter2"), "already set"},
		{"tab", "", manifest("a", "x: hunter2\n\ty: 1"), "tab"},
		{"unknown anchor", "", manifest("a", "x: *hunter2"), "unknown anchor"},
		{"no text", "", strings.Replace(configMap, "data:\n  ", "data: hunter2", 1), "cannot unmarshal"},
		{"metadata of Vault", "", `{"lease_duration":0,"data":{"current_version":1,"versions":{}}}`, "no value"},
		{"consul-template", "", "# ours\ntemplate {\n  source = \"a\"\n}\n", "configures consul-template"},
		{"confd", "", "[template]\nsrc = \"a\"\n", "confd"},
		{"CSV", "", "path,value\n/a,1\n", "looks like CSV"},
		{"YAML", "", "---\nhost: db1\n", "add --format yaml"},
	} {
		got, err := read(tc.in, tc.format)
		bad := api.ErrorOf(err)
		if !errors.Is(err, ErrInput) || got != "" || !strings.Contains(bad.Message+bad.Hint, tc.want) || strings.Contains(bad.Message+bad.Hint, "hunter2") {
			t.Errorf("%s: %q, %v; want %q", tc.name, got, err, tc.want)
		}
	}
}

func TestMistakeInALineIsFound(t *testing.T) {
	line := `{"op":"put","path":"/a","value":"1"}` + "\n"
	got, err := read(line+"\n"+line+`{"op":"put",,`, "")
	if want := "line 4: not JSON, at byte 13"; got != "/a=1;/a=1;" || err == nil || err.Error() != want {
		t.Errorf("%q, %v; want %s", got, err, want)
	}
}

func TestFaultOfAnExportIsNamed(t *testing.T) {
	const element = `{"key":"a","flags":0,"value":"QUJD"}`
	for text, want := range map[string]string{
		`[` + element:                           "it is cut off",
		`[` + element + `,`:                     "it is cut off",
		`[{"key":12,"flags":0,"value":"QUJD"}]`: `"key": want a string`,
	} {
		if _, err := read(text, "consul"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}
