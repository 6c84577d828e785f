package containers

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// action is what a subcommand of an engine does to a container.
type action int

const (
	enters action = iota + 1 // runs a program in a container that is running
	runs                     // makes a new container
	starts                   // starts the application's container
)

var (
	engines = []string{"docker", "docker-compose", "podman", "podman-compose", "podman-remote", "nerdctl", "kubectl", "crictl"}
	// nouns may stand between an engine and its verb.
	nouns = []string{"container", "compose", "pod", "kube"}
	// verbs lacks the subcommands that start no process in a container, such as kill or `compose config`. They work as they are.
	verbs = map[string]action{"exec": enters, "run": runs, "create": runs, "start": starts, "restart": starts, "up": starts, "play": starts}
)

// call is a place where a text calls a container engine.
type call struct {
	engine, verb string // from the lists above, so they hold no secret
	asRoot       bool   // the container's user is root or the caller
	delegated    bool   // systemd or another host does the work, so the caller's confinement does not apply
}

func (c call) does(a action) bool { return verbs[c.verb] == a }

var (
	comment = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?m)(^|\s)#.*$`) })
	// statement matches up to the next separator of the shell that is not quoted.
	statement = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`('[^'\n]*'|"[^"\n]*"|[^;&|\n])+`) })
	// rootUser matches the flag for root or $(id -u) in the joined words of a call, also at the end of short flags such as -tu.
	rootUser = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(` (--user |-[dit]*u ?)(0|root|id -u)[: ]`) })
)

// code returns a script without its comments, and with continued lines joined.
func code(script string) string {
	return strings.ReplaceAll(comment().ReplaceAllString(script, ""), "\\\n", " ")
}

// callsIn finds the first call in each statement. It goes by words, so it also reads a list of arguments in another language than the shell's.
func callsIn(text string) (found []call) {
	for _, line := range statement().FindAllString(text, -1) {
		words := strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(" \t\r'\"`$()[],;=@", r) })
		if c, ok := firstCall(words); ok {
			found = append(found, c)
		}
	}
	return found
}

// firstCall finds an engine that is followed by a verb, with only nouns, flags and their values in between.
func firstCall(words []string) (call, bool) {
	engine := ""
	for i, word := range words {
		if engine != "" && verbs[word] != 0 {
			asRoot := rootUser().MatchString(strings.Join(words[i:], " ") + " ")
			return call{engine: engine, verb: word, asRoot: asRoot, delegated: delegates(words[:i])}, true
		}
		isOption := engine != "" && (strings.HasPrefix(word, "-") || strings.HasPrefix(words[i-1], "-"))
		switch {
		case isOption, slices.Contains(nouns, word):
		case slices.Contains(engines, path.Base(word)):
			engine = path.Base(word)
		default:
			engine = ""
		}
	}
	return call{}, false
}

// delegates reports whether the words before a verb hand the work to another process than a child of the caller.
func delegates(words []string) bool {
	return slices.ContainsFunc(words, func(word string) bool {
		return slices.Contains([]string{"systemd-run", "ssh", "podman-remote", "--remote", "-r", "--url", "--connection", "CONTAINER_HOST"}, path.Base(word))
	}) && !slices.Contains(words, "--scope")
}
