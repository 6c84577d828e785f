package convert

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v2"

	"syncagent/internal/text/lazyregexp"
	"syncagent/internal/text/yamltext"
)

// kubeDocument is an object of Kubernetes, or a list of them.
type kubeDocument struct {
	kubeObject `yaml:",inline"`

	Items []kubeItem        `json:"items" yaml:"items"`
	Rest  map[string]unread `json:"-" yaml:",inline"` // the reader for YAML refuses other fields, or lets one that is there twice pass
}

// kubeObject is an object that holds values. YAML reads a number without quotes as it is written.
type kubeObject struct {
	Kind       string            `json:"kind" yaml:"kind"`
	Metadata   kubeMeta          `json:"metadata" yaml:"metadata"`
	Data       map[string]string `json:"data" yaml:"data"`
	StringData map[string]string `json:"stringData" yaml:"stringData"` // of a Secret that was not applied yet
	BinaryData map[string]string `json:"binaryData" yaml:"binaryData"` // of a ConfigMap

	others []string // the names of its other fields
}

// harmlessFields are the fields of a Secret or ConfigMap that hold no values.
var harmlessFields = []string{"apiVersion", "kind", "metadata", "type", "immutable", "status"}

// valueFields are those that do, by kind.
var valueFields = map[string][]string{"Secret": {"data", "stringData"}, "ConfigMap": {"data", "binaryData"}}

// checkFields returns an error if the object has a field whose values would be left out, such as a misspelt stringData.
func (o *kubeObject) checkFields(of string) error {
	names := slices.Clone(o.others)
	for name, values := range map[string]map[string]string{"stringData": o.StringData, "binaryData": o.BinaryData} {
		if len(values) > 0 {
			names = append(names, name)
		}
	}
	for _, name := range valueFields[o.Kind] {
		if _, indented := o.Metadata.Rest[name]; indented {
			names = append(names, "metadata."+name)
		}
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		return slices.Contains(harmlessFields, name) || slices.Contains(valueFields[o.Kind], name)
	})
	if len(names) == 0 {
		return nil
	}
	return errorf("%s %s: a %s has no field %s", o.Kind, of, o.Kind, slices.Min(names)).
		WithHint("its values belong in %s; correct the name or the indentation", strings.Join(valueFields[o.Kind], " or "))
}

type kubeMeta struct {
	Name      string            `json:"name" yaml:"name"`
	Namespace string            `json:"namespace" yaml:"namespace"`
	Rest      map[string]unread `json:"-" yaml:",inline"`
}

// unread is a field whose content is of no use, and so gets no memory.
type unread struct{}

// UnmarshalYAML implements yaml.Unmarshaler.
func (*unread) UnmarshalYAML(func(any) error) error { return checkMemory() }

// UnmarshalJSON implements json.Unmarshaler.
func (*unread) UnmarshalJSON([]byte) error { return checkMemory() }

// fromJSON reads the document from JSON.
func (o *kubeDocument) fromJSON(text []byte) error {
	if err := json.Unmarshal(text, o); err != nil {
		return err
	}
	return json.Unmarshal(text, &o.Rest) // all fields, by their exact names
}

// object returns the document as one object.
func (o *kubeDocument) object() *kubeObject {
	object := o.kubeObject
	object.others = slices.Collect(maps.Keys(o.Rest))
	return &object
}

// kubeItem is an object in a list. Even an empty one takes memory, and the decoders make all of them in one call.
type kubeItem struct{ object *kubeObject } // nil for null

// UnmarshalYAML implements yaml.Unmarshaler.
func (i *kubeItem) UnmarshalYAML(decode func(any) error) error {
	var all kubeDocument // for its Rest
	err := decode(&all)
	i.object = all.object()
	return cmp.Or(err, checkMemory())
}

// UnmarshalJSON implements json.Unmarshaler.
func (i *kubeItem) UnmarshalJSON(text []byte) error {
	var all kubeDocument
	err := all.fromJSON(text)
	i.object = all.object()
	return cmp.Or(err, checkMemory())
}

var (
	kubeVersion = lazyregexp.New(`(?m)^apiVersion:`)
	kubeKind    = lazyregexp.New(`(?m)^[ -]*kind:`) // a list names its own at its end
)

func isKubernetes(s *start) bool {
	if s.has("apiVersion") {
		return s.cut || s.has("kind")
	}
	return len(s.keys) == 0 && kubeVersion().Match(s.text) && (s.cut || kubeKind().Match(s.text))
}

// readKubernetes reads Secrets and ConfigMaps as kubectl writes them, in JSON or YAML. The keys of one object become names; those of
// several begin with the name of their object, and with its namespace if there are several.
func readKubernetes(p *pairs) error {
	text, err := p.text()
	if err != nil {
		return err
	}
	objects, list, err := kubeObjects(text)
	if err != nil {
		return err
	}
	if len(objects) == 0 && !list {
		return errorf("it has no object of Kubernetes")
	}
	if !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) { // the decoder would read the password &abc as empty
		if err := yamltext.CheckMarks(text, checkMemory); err != nil {
			return yamlError(err)
		}
	}
	namespaces := map[string]bool{}
	for _, o := range objects {
		namespaces[o.Metadata.Namespace] = true
	}
	for _, o := range objects {
		below := ""
		if list || len(objects) > 1 {
			below = o.Metadata.Name + "/"
		}
		if len(namespaces) > 1 {
			below = o.Metadata.Namespace + "/" + below
		}
		if err := p.object(o, below); err != nil {
			return err
		}
	}
	return nil
}

// kubeObjects returns the objects of all documents in a text, and whether there is a list among them.
func kubeObjects(text []byte) (objects []*kubeObject, list bool, err error) {
	isJSON := bytes.HasPrefix(bytes.TrimSpace(text), []byte("{"))
	in := &watched{text: bytes.NewReader(text)}
	fromJSON, fromYAML := json.NewDecoder(in), yaml.NewDecoder(in)
	fromYAML.SetStrict(true)
	for {
		var o kubeDocument
		if isJSON {
			var document json.RawMessage
			err = fromJSON.Decode(&document)
			if err == nil {
				err = cmp.Or(checkUnicode(document), o.fromJSON(document))
			}
		} else {
			err = fromYAML.Decode(&o)
		}
		switch {
		case errors.Is(err, io.EOF):
			return objects, list, nil
		case in.err != nil, err == errMemory: //nolint:errorlint // errors.Is matches every error of an input
			return nil, false, errMemory
		case err != nil && isJSON:
			return nil, false, badJSON(fromJSON, err)
		case err != nil:
			return nil, false, badYAML(err, text)
		case o.Items != nil:
			list = true
			for _, listed := range o.Items {
				item := listed.object
				if item == nil {
					item = &kubeObject{}
				}
				if item.Kind == "" { // the API names it only in the kind of the list
					item.Kind = strings.TrimSuffix(o.Kind, "List")
				}
				objects = append(objects, item)
				if err := checkMemory(); err != nil {
					return nil, false, err
				}
			}
		case o.Kind != "":
			objects = append(objects, o.object())
		case len(o.Data)+len(o.StringData)+len(o.BinaryData) > 0:
			return nil, false, errorf("an object of Kubernetes has values, but no kind").WithHint("add kind: Secret, or kind: ConfigMap")
		}
	}
}

func (p *pairs) object(o *kubeObject, below string) error {
	of := strings.TrimPrefix(o.Metadata.Namespace+"/"+o.Metadata.Name, "/")
	encoded, plain := o.Data, o.StringData
	switch {
	case o.Kind == "Secret":
	case o.Kind == "ConfigMap":
		encoded, plain = o.BinaryData, o.Data
	case encrypted(o.Kind):
		return errorf("it is encrypted by SOPS").WithHint("%s", sopsFor("kubernetes"))
	default:
		return errorf("a %s of Kubernetes has no values; a Secret or a ConfigMap has", o.Kind).
			WithHint("take the other objects out of the file, or import the output of: kubectl get secret,configmap -o json")
	}
	p.secret = o.Kind == "Secret"
	values := map[string]string{}
	for key, text := range encoded {
		value, err := base64.StdEncoding.DecodeString(text)
		if err != nil && !encrypted(text) {
			return errorf("%s %s: the value of %s is not base64", o.Kind, of, key)
		}
		values[key] = string(value)
		if err != nil {
			values[key] = text
		}
		if err := checkMemory(); err != nil { // all keys may be aliases of one text
			return err
		}
	}
	maps.Copy(values, plain)                                                        // as the API does, stringData counts before data
	return cmp.Or(p.addAll(below, "the "+o.Kind+" "+of, values), o.checkFields(of)) // SOPS adds a field, and has a better hint
}
