package containers

import (
	"path"
	"slices"
	"strings"

	"syncagent/internal/lazyregexp"
)

// action is what a subcommand of an engine does to a container.
type action int

const (
	enters  action = iota + 1 // runs a program in a container that is running
	visits                    // joins a container's namespaces, but runs no program there
	creates                   // makes a new container
	runs                      // makes a new container, and starts it
	starts                    // starts the application's container
	kills                     // sends a signal to a container
)

var (
	engines = []string{"docker", "docker-compose", "podman", "podman-compose", "podman-remote", "nerdctl", "kubectl", "crictl"}
	// nouns may stand between an engine and its verb.
	nouns = []string{"container", "compose", "pod", "kube"}
	// verbs lacks the subcommands that work as they are, such as stop or `compose config`.
	verbs = map[string]action{
		"exec": enters, "cp": visits, "top": visits, "create": creates, "run": runs,
		"start": starts, "restart": starts, "up": starts, "play": starts, "kill": kills,
	}
)

// call is a place where a text calls a container engine.
type call struct {
	engine, verb string // such as "docker compose" and "exec": from the lists above, so they hold no secret
	asRoot       bool   // the container's user is root or the caller
	namesSignal  bool   // it has the flag by which kill sends another signal than SIGKILL
	delegated    bool   // systemd or another host does the work, so the caller's confinement does not apply
}

func (c call) does(oneOf ...action) bool { return slices.Contains(oneOf, verbs[c.verb]) }

var (
	comment = lazyregexp.New(`(?m)(^|\s)#.*$`)
	// statement matches up to the next separator of the shell that is not quoted.
	statement = lazyregexp.New(`('[^'\n]*'|"[^"\n]*"|[^;&|\n])+`)
	// rootUser matches the flag for root or $(id -u) in the joined words of a call, also at the end of short flags such as -tu.
	rootUser = lazyregexp.New(` (--user |-[dit]*u ?)(0|root|id -u)[: ]`)
	// signalFlag matches the flag for a signal in the same way, also as in -sHUP.
	signalFlag = lazyregexp.New(` (--signal |-s)`)
)

// code returns a script without its comments, and with continued lines joined.
func code(script string) string {
	return strings.ReplaceAll(comment.ReplaceAllString(script, ""), "\\\n", " ")
}

// callsIn finds the calls in each statement. It goes by words, so it also reads a list of arguments in another language than the shell's.
func callsIn(text string) (found []call) {
	for _, line := range statement.FindAllString(text, -1) {
		words := strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(" \t\r'\"`$()[],;=@", r) })
		found = append(found, callsAmong(words)...)
	}
	return found
}

// callsAmong finds each engine that is followed by a verb, with only nouns, flags and their values in between.
func callsAmong(words []string) (found []call) {
	engine := ""
	for i, word := range words {
		if engine != "" && verbs[word] != 0 {
			rest := strings.Join(words[i:], " ") + " "
			found = append(found, call{
				engine: engine, verb: word,
				asRoot: rootUser.MatchString(rest), namesSignal: signalFlag.MatchString(rest), delegated: delegates(words[:i]),
			})
			engine = ""
		}
		isOption := engine != "" && (strings.HasPrefix(word, "-") || strings.HasPrefix(words[i-1], "-"))
		switch {
		case engine != "" && slices.Contains(nouns, word):
			engine += " " + word
		case isOption:
		case slices.Contains(engines, path.Base(word)):
			engine = path.Base(word)
		default:
			engine = ""
		}
	}
	return found
}

// delegates reports whether the words before a verb hand the work to another process than a child of the caller.
func delegates(words []string) bool {
	return slices.ContainsFunc(words, func(word string) bool {
		return slices.Contains([]string{"systemd-run", "ssh", "podman-remote", "--remote", "-r", "--url", "--connection", "CONTAINER_HOST"}, path.Base(word))
	}) && !slices.Contains(words, "--scope")
}
