// Package crowd takes a large fleet of real agents through a row of scenes. All start from the same file, each in its own network
// namespace. It needs root, iproute2 and util-linux, and for the star nftables.
//
//	make crowd HOSTS=100
//	make crowd HOSTS=50 POLICY=narrow SCENES=write,cut
//	make crowd HOSTS=52 LAYOUT=star
//
// A scene fails if a host ends up with the wrong files or answers. It also prints its time and what it cost the average host, but never
// judges these figures. The hosts share the cores of one machine, so compare the costs of two sizes rather than their times.
package crowd

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"syncagent/test/process"
)

const (
	minHosts = 4
	maxHosts = 500 // two sites of 250 addresses
)

var (
	size     = flag.Int("hosts", 0, "how many agents; 0: the test is left out")
	policy   = flag.String("policy", "", "open or narrow; empty: a fleet with each, one after the other")
	layout   = flag.String("layout", "", "mesh, or star for two hubs and shops behind NAT; empty: mesh")
	only     = flag.String("scenes", "", "the scenes that follow the join, by commas; empty: all")
	window   = flag.Duration("window", 30*time.Second, "how long the costs of a lasting state are counted")
	patience = flag.Duration("patience", 5*time.Minute, "the limit of each wait")
	keep     = flag.String("keep", "", "leave the folders and logs of the hosts in this new directory")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *size == 0 {
		os.Exit(m.Run()) // without the program
	}
	if os.Getuid() != 0 {
		fmt.Fprintln(os.Stderr, "no host was started: only root may make network namespaces")
		os.Exit(1)
	}
	process.Unshare(syscall.CLONE_NEWNS)
	process.Patience = *patience
	process.Main(m, "")
}

func TestCrowd(t *testing.T) {
	if *size == 0 {
		t.Skip("it takes minutes and root: make crowd runs it")
	}
	if *size < minHosts || *size > maxHosts {
		t.Fatalf("%d hosts: want %d to %d", *size, minHosts, maxHosts)
	}
	if !slices.Contains([]string{"", "mesh", "star"}, *layout) {
		t.Fatalf("layout %q: want mesh or star", *layout)
	}
	chosen := chooseScenes(t)
	policies := []string{"open", "narrow"}
	if slices.Contains(policies, *policy) {
		policies = []string{*policy}
	} else if *policy != "" {
		t.Fatalf("policy %q: want open or narrow", *policy)
	}
	for _, name := range policies {
		t.Run(name, func(t *testing.T) {
			f := newFleet(t, name)
			printHeading(name)
			f.join()
			if f.narrow {
				f.narrowPolicy()
				f.ownValues()
			}
			for _, s := range chosen {
				s.play(f)
			}
		})
	}
}

// chooseScenes returns the scenes of -scenes, in that order.
func chooseScenes(t *testing.T) (chosen []scene) {
	if *only == "" {
		return scenes
	}
	var names []string
	for _, s := range scenes {
		names = append(names, s.name)
	}
	for name := range strings.FieldsSeq(strings.ReplaceAll(*only, ",", " ")) {
		if name == "join" { // every fleet begins with it
			continue
		}
		i := slices.Index(names, name)
		if i < 0 {
			t.Fatalf("scene %q: want join, %s", name, strings.Join(names, ", "))
		}
		chosen = append(chosen, scenes[i])
	}
	return chosen
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	must(t, err)
	return string(text)
}
