package config

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write configs/syncagent.yaml and the released types in package agent")

// The first %s are the settings that a reload applies, the second ones those that no variable sets.
const exampleHead = "# Configuration of a syncagent. Every value shown is the default. A key that you leave out keeps its default.\n" +
	`# Pages such as docs/mirrors.md are in /usr/share/doc/syncagent.
#
# ` + "`syncagent config check` reports all errors in this file at once; `syncagent config show`" + ` prints the settings in force.
# ` + "`syncagent reload`" + ` (or SIGHUP) applies changes of these settings; other changes need a restart:
%[1]s
#
# An environment variable can set a key: SYNCAGENT_ and the path of the key in capitals, such as SYNCAGENT_API_HTTP or
# SYNCAGENT_LOG_LEVEL. Commas separate the items of a list. Only this file can set these keys:
#   %[2]s
#
# Relative paths start at the directory of this file; ~ and variables in paths are not expanded. Only an invitation is secret here:
# the private key is in identity.key, beside this file.
`

// TestExample holds that configs/syncagent.yaml and its schema have every setting with its default and its comment. With -update it
// writes the files.
func TestExample(t *testing.T) {
	c, comments := Default(), readComments(t)
	for file, want := range map[string]string{
		"../../configs/syncagent.yaml":        head() + comments.section(reflect.ValueOf(c), ""),
		"../../configs/syncagent.schema.json": comments.schemaText(t),
	} {
		if *update {
			if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := os.ReadFile(file); err != nil || string(got) != want {
			t.Errorf("%s is not up to date: make proto (%v)", file, err)
		}
	}
}

// head returns what stands above all settings.
func head() string {
	reload := "#  "
	for i, name := range Reloadable() {
		if i > 0 {
			reload += ","
		}
		if len(reload)-strings.LastIndexByte(reload, '\n')+len(name) > 125 {
			reload += "\n#  "
		}
		reload += " " + name
	}
	return fmt.Sprintf(exampleHead, reload, strings.Join(FileKeys(), ", "))
}

// comments are the lines above each field of this package and of spec: "Mirror.Name".
type comments map[string][]string

func readComments(t *testing.T) comments {
	found := comments{}
	files, err := filepath.Glob("*.go")
	entries, err2 := filepath.Glob("../../sync/spec/*.go")
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	for _, name := range slices.Concat(files, entries) {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			spec, isType := n.(*ast.TypeSpec)
			if !isType {
				return true
			}
			if structure, ok := spec.Type.(*ast.StructType); ok {
				found.add(spec.Name.Name, structure)
			}
			return false
		})
	}
	return found
}

func (c comments) add(name string, of *ast.StructType) {
	for _, f := range of.Fields.List {
		field := name + "." + fmt.Sprint(f.Type) // it is embedded
		if len(f.Names) > 0 {
			field = name + "." + f.Names[0].Name
		}
		if f.Doc != nil {
			for _, line := range f.Doc.List {
				c[field] = append(c[field], strings.TrimPrefix(strings.TrimPrefix(line.Text, "//"), " "))
			}
		}
	}
}

// section returns the keys of a struct, each below its comment.
func (c comments) section(of reflect.Value, indent string) (out string) {
	for i := range of.NumField() {
		f, s := of.Type().Field(i), setting{value: of.Field(i)}
		key := f.Tag.Get("yaml")
		if key == "-" {
			continue
		}
		comment := c[of.Type().Name()+"."+f.Name]
		nested := s.value.Kind() == reflect.Struct
		if indent == "" && (len(comment) > 0 || nested) {
			out += "\n"
		}
		for _, line := range comment {
			out += indent + "# " + line + "\n"
		}
		if nested {
			out += indent + key + ":\n" + c.section(s.value, indent+"  ")
			continue
		}
		if !s.isText() {
			out += strings.Replace(c.entry(s.value.Type().Elem()), "#     ", "#   - ", 1)
		}
		if f.Tag.Get("comment") == "true" {
			key = "# " + key
		}
		out += indent + key + ":" + s.yaml()
	}
	return out
}

// entry returns an element of a list, such as a mirror, with an example for each key. Without examples, the list's own comment has some.
func (c comments) entry(of reflect.Type) (out string) {
	for f := range of.Fields() {
		comment := c[of.Name()+"."+f.Name]
		value := strings.ReplaceAll(cmp.Or(f.Tag.Get("example"), f.Tag.Get("default")), "'", `"`)
		switch {
		case f.Anonymous && len(comment) > 0: // it has other examples for some, and explains none again
			for line := range strings.Lines(c.entry(f.Type)) {
				text, _, _ := strings.Cut(line, " # ")
				key, _, _ := strings.Cut(text, ":")
				if own := slices.IndexFunc(comment, func(l string) bool { return strings.HasPrefix("#     "+l, key+":") }); own >= 0 {
					text = "#     " + comment[own]
				}
				out += strings.TrimSpace(text) + "\n"
			}
		case f.Anonymous:
			out += c.entry(f.Type)
		case value != "":
			text := fmt.Sprintf("%-33s", yamlQuote(f.Tag.Get("yaml"))+": "+value)
			if !strings.HasSuffix(text, " ") {
				text += "    "
			}
			if len(comment) > 0 {
				text += "# " + strings.Join(comment, "\n#                                      # ")
			}
			out += "#     " + strings.TrimRight(text, " ") + "\n"
		}
	}
	return out
}
