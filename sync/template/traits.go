package template

import (
	"strings"
	"sync"
)

// trait is something that run.call has to know about a function. Without any, a function fails for an argument that is absent or
// null, and all its arguments and its result are measured.
type trait uint32

const (
	// What a function does with absent and null arguments.

	passesMissing trait = 1 << iota // it tests them, or hands them on to a later use, which decides
	takesNull                       // null is a value like any other
	prints                          // it may print them, and maps: see placeholders
	quotes                          // it would drop or disguise them, also inside of lists
	encodes                         // it writes null, but nothing absent

	// What it does with texts.

	parses       // it makes zero or null of some texts: see required
	makesNumbers // it is a parser of numbers
	hasDefault   // with two arguments or more, its result is optional
	needsUTF8    // it would replace other bytes
	cuts         // it counts bytes, and may cut a character in two
	removes      // it may be told to take a placeholder out of a text
	looksUp      // it returns something that an argument only names or describes

	// What it does with memory. Templates collect entries in a loop, with shallow and merging functions. To measure the collection at
	// each call would take quadratic time. It is measured when another function gets it, or when it is printed.

	shallow // it uses one entry of a map, or chooses one of its arguments. It neither walks nor copies anything
	merges  // it adds its other arguments to the first one, and returns that. It walks only the others
	changes // it changes its first argument
	shares  // its result holds only what was charged or read before, so only its top level is new
)

// traits has the functions of both sets by their names in small letters, without sprig_ and must.
var traits = sync.OnceValue(func() map[string]trait {
	all := map[string]trait{}
	for t, names := range map[trait]string{
		passesMissing: `default coalesce ternary empty all any typeof typeis typeislike kindof kindis deepequal haskey sprig_get dig
			list tuple dict map set append push prepend executetemplate include print println printf tostring`,
		takesNull: "has without deepcopy",
		prints:    "print println printf tostring",
		quotes:    "html js urlquery quote squote cat join tostrings sortalpha",
		encodes:   "tojson tojsonpretty tounescapedjson tounescapedjsonpretty toprettyjson torawjson totoml toyaml _toyaml",

		parses:       "parsejson parseyaml json jsonarray fromjson parsebool parseint parseuint parsefloat loop",
		hasDefault:   "keyordefault getv envordefault getenv default coalesce dig",
		makesNumbers: "parseint parseuint parsefloat loop",
		needsUTF8: `toupper tolower totitle upper lower title untitle swapcase snakecase camelcase kebabcase initials nospace quote
			tojson tojsonpretty tounescapedjson tounescapedjsonpretty toprettyjson torawjson totoml`,
		cuts:    "trunc substr abbrev abbrevboth wrap wrapwith",
		removes: "replace replaceall regexreplaceall regexreplaceallliteral trimprefix trimsuffix",
		looksUp: "keyordefault keyexistsget getv env envordefault getenv executetemplate include typeof kindof",

		shallow: "scratch set unset sprig_get haskey dig default coalesce ternary empty",
		merges:  "mergemap mergemapwithoverride merge mergeoverwrite",
		changes: "mergemap mergemapwithoverride merge mergeoverwrite scratch set unset",
		shares: `append push prepend list tuple concat first last rest initial reverse slice compact uniq without
			dict map get pick omit pluck keys values sortbylength sortkvbylength ls safels tree safetree gets getvs keyexistsget`,
	} {
		for name := range strings.FieldsSeq(names) {
			all[name] |= t
		}
	}
	return all
})

// traitsOf returns the traits of a function.
func traitsOf(name string) trait {
	if name == "sprig_get" { // get of confd reads a value
		return traits()[name]
	}
	return traits()[strings.ToLower(strings.TrimPrefix(strings.TrimPrefix(name, "sprig_"), "must"))]
}
