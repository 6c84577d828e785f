package launcher

import (
	"io"
	"maps"
	"slices"
	"strconv"
)

// View is a sandbox.Spec, with all that the mirror can find out beforehand.
type View struct {
	Dir, Next, Live, Memory string // Dir is absolute, and has no links
	Put                     map[string]string
	Gone                    []string

	LiveLink string   // the link in Dir to Live
	Links    []string // the names in Dir that lead through it to changed files
	Staging  []string // the names under which the mirrors of Dir stage their files
	Retired  []string // the old generations in Dir
	Mounts   []string // the mount points below Dir, without those below another one
}

// A view is encoded as its size, in sizeDigits decimal digits, and then as words that each end with a NUL byte. A list begins with the
// number of its words.
const sizeDigits = 10

// fields returns the parts of a view in the order of their encoding. Put is a list of paths and temporary paths in turn.
func (v *View) fields(put *[]string) ([]*string, []*[]string) {
	return []*string{&v.Dir, &v.Next, &v.Live, &v.Memory, &v.LiveLink}, []*[]string{put, &v.Gone, &v.Links, &v.Staging, &v.Retired, &v.Mounts}
}

// Encode returns the start of the process's input. The rest is the input of the check.
func (v *View) Encode() []byte {
	var put, words []string
	for file, temp := range v.Put {
		put = append(put, file, temp)
	}
	singles, lists := v.fields(&put)
	for _, word := range singles {
		words = append(words, *word)
	}
	for _, list := range lists {
		words = append(words, strconv.Itoa(len(*list)))
		words = append(words, *list...)
	}
	var text []byte
	for _, word := range words {
		text = append(append(text, word...), 0)
	}
	size := []byte(strconv.Itoa(len(text)))
	return slices.Concat(slices.Repeat([]byte{'0'}, sizeDigits-len(size)), size, text)
}

// readView reads the result of Encode, and nothing behind it.
func readView(r io.Reader) (*View, error) {
	digits := make([]byte, sizeDigits)
	if _, err := io.ReadFull(r, digits); err != nil {
		return nil, err
	}
	size, err := strconv.ParseUint(string(digits), 10, 31)
	if err != nil {
		return nil, err
	}
	text := make([]byte, size)
	if _, err := io.ReadFull(r, text); err != nil {
		return nil, err
	}
	words := split(string(text), 0)
	v := &View{Put: map[string]string{}}
	var put []string
	singles, lists := v.fields(&put)
	for _, word := range singles {
		*word, words = words[0], words[1:]
	}
	for _, list := range lists {
		count, err := strconv.Atoi(words[0])
		if err != nil {
			return nil, err
		}
		*list, words = words[1:1+count], words[1+count:]
	}
	for pair := range slices.Chunk(put, 2) {
		v.Put[pair[0]] = pair[1]
	}
	return v, nil
}

// changed returns the paths of Put and Gone. A directory comes before its files.
func (v *View) changed() []string {
	return slices.Sorted(slices.Values(slices.AppendSeq(slices.Clone(v.Gone), maps.Keys(v.Put))))
}
