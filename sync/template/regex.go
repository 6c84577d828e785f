package template

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode"
)

// Limits of regular expressions, in instructions of their program.
const (
	maxProgram  = 1 << 19 // in all
	maxMatching = 1 << 27 // times the length of the text: the steps of a search
	maxCaptures = 1 << 22 // times the number of groups: the positions that a search remembers
)

var errPatternSize = errors.New("the regular expression is too large")

// compile compiles a regular expression for a text.
func compile(pattern, s string) (*regexp.Regexp, error) {
	if len(pattern) > maxProgram {
		return nil, errPatternSize
	}
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return nil, errors.New("the regular expression is not valid")
	}
	size := programSize(tree)
	if size > maxProgram || size*tree.MaxCap() > maxCaptures {
		return nil, errPatternSize
	}
	if size*len(s) > maxMatching {
		return nil, errors.New("the regular expression would take too long for this text")
	}
	return regexp.Compile(pattern)
}

// programSize estimates the instructions of a program without making it: a count such as {1000} multiplies them.
func programSize(re *syntax.Regexp) int {
	size := 0
	for _, sub := range re.Sub {
		size += programSize(sub)
	}
	switch re.Op {
	case syntax.OpLiteral:
		return len(re.Rune)
	case syntax.OpRepeat:
		return size * max(re.Min, re.Max, 1)
	case syntax.OpConcat:
		return size
	}
	return size + 1
}

func regexMatch(pattern, s string) (bool, error) {
	re, err := compile(pattern, s)
	return err == nil && re.MatchString(s), err
}

func regexFind(pattern, s string) (string, error) {
	re, err := compile(pattern, s)
	if err != nil {
		return "", err
	}
	return re.FindString(s), nil
}

// regexFindAll returns the first matches, or with a negative number all.
func regexFindAll(pattern, s string, most int) ([]string, error) {
	re, err := compile(pattern, s)
	if err != nil {
		return nil, err
	}
	return bounded(most, func(most int) []string { return re.FindAllString(s, most) })
}

func regexSplit(pattern, s string, most int) ([]string, error) {
	re, err := compile(pattern, s)
	if err != nil {
		return nil, err
	}
	return bounded(most, func(most int) []string { return re.Split(s, most) })
}

// bounded calls a function that returns a list of at most so many texts, or with a negative number all.
func bounded(most int, list func(most int) []string) ([]string, error) {
	if most < 0 || most > maxItems {
		most = maxItems + 1
	}
	texts := list(most)
	if len(texts) > maxItems {
		return nil, errTooLarge
	}
	return texts, nil
}

func regexReplaceAll(pattern, to, s string) (string, error) {
	re, err := compile(pattern, s)
	if err != nil {
		return "", err
	}
	if !hasGroups(re, to) {
		return "", errors.New("the replacement names a group that the pattern lacks: write ${1}x for a group before a letter, and $$ for a dollar sign")
	}
	most := min(maxSteps, maxCaptures/(re.NumSubexp()+1))
	matches := re.FindAllStringSubmatchIndex(s, most+1)
	if len(matches) > most {
		return "", errSteps
	}
	var out []byte
	end, references := 0, strings.Count(to, "$")-2*strings.Count(to, "$$")
	for _, at := range matches {
		if references*(at[1]-at[0]) > 4*MaxText { // each may stand for the whole match
			return "", errLong
		}
		out = re.ExpandString(append(out, s[end:at[0]]...), to, s, at)
		end = at[1]
		if len(out) > MaxText {
			return "", errLong
		}
	}
	return string(out) + s[end:], nil
}

// hasGroups reports whether a pattern has all groups that a replacement names. regexp would replace the others by nothing.
func hasGroups(re *regexp.Regexp, to string) bool {
	for _, rest, more := strings.Cut(to, "$"); more; _, rest, more = strings.Cut(rest, "$") {
		if strings.HasPrefix(rest, "$") {
			rest = rest[1:]
			continue
		}
		start, braced := strings.CutPrefix(rest, "{")
		after := strings.TrimLeftFunc(start, func(c rune) bool { return unicode.IsLetter(c) || unicode.IsDigit(c) || c == '_' })
		name := start[:len(start)-len(after)]
		if name == "" || (braced && !strings.HasPrefix(after, "}")) { // it stays as it is
			continue
		}
		number, isNumber := plainInt(name)
		if (!isNumber || number > re.NumSubexp()) && re.SubexpIndex(name) < 0 {
			return false
		}
	}
	return true
}
