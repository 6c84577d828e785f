package convert

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"strings"

	"go.yaml.in/yaml/v2"

	"syncagent/internal/lazyregexp"
)

// kubeObject is an object of Kubernetes that holds values, or a list of them. YAML reads a number without quotes as it is written.
type kubeObject struct {
	Kind       string            `json:"kind" yaml:"kind"`
	Metadata   kubeMeta          `json:"metadata" yaml:"metadata"`
	Data       map[string]string `json:"data" yaml:"data"`
	StringData map[string]string `json:"stringData" yaml:"stringData"` // of a Secret that was not applied yet
	BinaryData map[string]string `json:"binaryData" yaml:"binaryData"` // of a ConfigMap
	Items      []kubeObject      `json:"items" yaml:"items"`

	Rest map[string]any `json:"-" yaml:",inline"` // the reader for YAML refuses other fields, or lets one that is there twice pass
}

type kubeMeta struct {
	Name      string         `json:"name" yaml:"name"`
	Namespace string         `json:"namespace" yaml:"namespace"`
	Rest      map[string]any `json:"-" yaml:",inline"`
}

var (
	kubeVersion = lazyregexp.New(`(?m)^apiVersion:`)
	kubeKind    = lazyregexp.New(`(?m)^[ -]*kind:`) // a list names its own at its end
)

func isKubernetes(s *start) bool {
	if s.has("apiVersion") {
		return s.cut || s.has("kind")
	}
	return len(s.keys) == 0 && kubeVersion.Match(s.text) && (s.cut || kubeKind.Match(s.text))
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
	namespaces := map[string]bool{}
	for _, o := range objects {
		namespaces[o.Metadata.Namespace] = true
	}
	for i := range objects {
		o, below := &objects[i], ""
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
func kubeObjects(text []byte) (objects []kubeObject, list bool, err error) {
	isJSON := bytes.HasPrefix(bytes.TrimSpace(text), []byte("{"))
	fromJSON, fromYAML := json.NewDecoder(bytes.NewReader(text)), yaml.NewDecoder(bytes.NewReader(text))
	fromYAML.SetStrict(true)
	for {
		var o kubeObject
		if isJSON {
			err = fromJSON.Decode(&o)
		} else {
			err = fromYAML.Decode(&o)
		}
		switch {
		case errors.Is(err, io.EOF):
			return objects, list, nil
		case err != nil && isJSON:
			return nil, false, badJSON(fromJSON, err)
		case err != nil:
			return nil, false, badYAML(err, text)
		case o.Items != nil:
			list = true
			for _, item := range o.Items {
				if item.Kind == "" { // the API names it only in the kind of the list
					item.Kind = strings.TrimSuffix(o.Kind, "List")
				}
				objects = append(objects, item)
			}
		case o.Kind != "":
			objects = append(objects, o)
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
		return errorf("it is encrypted by SOPS").WithHint("%s", decryptSOPS)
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
	}
	maps.Copy(values, plain) // as the API does, stringData counts before data
	return p.addAll(below, "the "+o.Kind+" "+of, values)
}
