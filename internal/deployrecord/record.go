package deployrecord

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"

	"syncagent/internal/edition"
	"syncagent/internal/record"
)

// format is the number of this format. A new field does not change it, because readers skip fields that they do not know.
const format = 1

// Limits of a record. With those of its Lineage, they make it a small value, which can be part of the write of its values.
const (
	MaxMessage = 1000 // bytes
	maxWrites  = 500
	maxSelects = 120 << 10 // bytes
)

// Record describes one run of apply. It has no content of any value.
type Record struct {
	Format  int    `json:"format"`
	Run     string `json:"run"`              // see RunID
	File    string `json:"file"`             // the path of the deploy file in its repository, or else its base name
	Commit  string `json:"commit,omitempty"` // empty: the files were in no checkout
	Edited  bool   `json:"edited,omitzero"`  // the checkout had uncommitted edits
	Message string `json:"message,omitempty"`

	Selects []Selection `json:"selects,omitempty"`
	Files   Files       `json:"files,omitzero"`

	Policies      []uint64 `json:"policies,omitempty"` // the serials that the run signed
	Writes        []Write  `json:"writes,omitempty"`
	WritesOmitted int      `json:"writes_omitted,omitzero"` // those beyond the limit
	ValuesFollow  bool     `json:"values_follow,omitzero"`  // the run had more values to put after it stored this record

	PolicyHashes []string `json:"policy_hashes,omitempty"` // of Policies: the texts of a fork have the same serials

	// A run of undo sets these.
	Undoes string `json:"undoes,omitempty"` // the ID of the change that it takes back
	Redo   bool   `json:"redo,omitzero"`    // that change was an undo, so its content returns

	Lineage Lineage `json:"lineage,omitzero"`
}

// Files has the stamps of the last policy and services file that a run has deployed without signing them, as after `save`. By them, a
// later run knows that a file has gone back: see edition.Unchanged.
type Files struct {
	Policy   edition.Stamp `json:"policy,omitzero"`
	Services edition.Stamp `json:"services,omitzero"`
}

// With returns the later stamp of each file.
func (f Files) With(next Files) Files {
	if next.Policy.Serial >= f.Policy.Serial {
		f.Policy = next.Policy
	}
	if next.Services.Serial >= f.Services.Serial {
		f.Services = next.Services
	}
	return f
}

// The parts that a Write can have.
const (
	PartValues   = "values"
	PartServices = "services"
)

// Write is one atomic write of a run.
type Write struct {
	Part    string `json:"part"`              // values or services
	Version string `json:"version,omitempty"` // without an index; empty: the write that holds this record, which cannot name itself
	Paths   int    `json:"paths"`             // how many it put or deleted, without the records
}

// Encode returns the value of a record.
func (r Record) Encode() ([]byte, error) {
	r.Format = format
	r.Message = strings.ToValidUTF8(r.Message[:min(len(r.Message), MaxMessage)], "")
	r.File = strings.ToValidUTF8(r.File, "?")
	if len(r.Writes) > maxWrites {
		r.WritesOmitted += len(r.Writes) - maxWrites
		r.Writes = r.Writes[:maxWrites]
	}
	value, err := json.Marshal(r, jsontext.WithIndent(" "))
	return append(value, '\n'), err
}

// CheckSelects returns an error unless a record can hold the selections of a deploy file.
func CheckSelects(all []Selection) error {
	value, err := Record{Selects: all}.Encode()
	if err == nil && len(value) > maxSelects {
		return fmt.Errorf("its prefixes and patterns take %d bytes in a record, the limit is %d", len(value), maxSelects)
	}
	return err
}

// Stored is a record with the facts that the store vouches for.
type Stored struct {
	Record
	Author  string // peer ID
	Version record.Version
}

// Decode reads the value of a record. Its errors quote nothing from the value.
func Decode(value []byte) (Record, error) {
	var r Record
	if json.Unmarshal(value, &r) != nil || r.Format < 1 {
		return Record{}, errors.New("it is not the record of a deploy")
	}
	if r.Format > format {
		return Record{}, fmt.Errorf("it has the format %d of a later release", r.Format)
	}
	if notHex(r.Undoes) || slices.ContainsFunc(r.PolicyHashes, notHex) {
		return Record{}, errors.New("it has an invalid ID")
	}
	if notHex(r.Commit) || notHex(r.Lineage.Commit) || slices.ContainsFunc(r.Lineage.Ancestors, notHex) || slices.ContainsFunc(r.Lineage.Deploys, notHex) {
		return Record{}, errors.New("it has an invalid commit ID")
	}
	for n, s := range r.Selects {
		parsed, err := NewSelection(s.Prefix, s.Include, s.Exclude)
		if err != nil {
			return Record{}, errors.New("it has an invalid prefix or pattern")
		}
		r.Selects[n] = parsed
	}
	return r, nil
}

func notHex(text string) bool { return strings.Trim(text, "0123456789abcdef") != "" }
